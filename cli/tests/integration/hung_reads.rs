//! Tests a leader whose disk still takes writes, but answers no read.

use std::fs::File;
use std::process::{Command, Output};

use meridian_local_cluster::free_ports;

use crate::support::real::{RealNode, steady_node_command};
use crate::support::{err, meridian, out, read_u64, repeat_until};

fn read_leader(output: &Output) -> Option<u64> {
    let leader: serde_json::Value = serde_json::from_str(&out(output)).ok()?;
    read_u64(&leader["leaderId"])
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_a_leader_whose_reads_hang_says_so_and_hands_over() {
    let data = tempfile::tempdir().unwrap();
    let ports = free_ports(6).unwrap();
    let nodes = Vec::from_iter((1..).zip(ports.chunks(2)).map(|(id, ports)| {
        let dir = data.path().join(format!("{id}"));
        RealNode::start_command(steady_node_command(), id, "eu", &dir, (ports[0], ports[1]))
    }));
    let urls = Vec::from_iter(nodes.iter().map(RealNode::url)).join(",");
    let cli = async |line: &str| {
        let line = format!("{line} --endpoint {urls} --timeout 30s");
        meridian(&Vec::from_iter(line.split(' '))).await
    };
    let members = (1..).zip(&nodes);
    let members = members.map(|(id, node)| format!("--member={id}=eu@{}", node.peer));
    let formed = cli(&format!(
        "cluster init {}",
        Vec::from_iter(members).join(" ")
    ))
    .await;
    assert!(formed.status.success(), "{}", err(&formed));
    let ask_leader = async || cli("cluster leader -o json").await;
    let leader = repeat_until(ask_leader, |output| read_leader(output).is_some()).await;
    let leader = read_leader(&leader).unwrap();

    // A named pipe blocks its readers, as a hung disk does. The name never goes missing, or the
    // node would take its directory for deleted.
    let db = data.path().join(format!("{leader}/db"));
    let files = ["CURRENT", "IDENTITY"].map(|name| db.join(name));
    for file in &files {
        let pipe = file.with_extension("pipe");
        assert!(
            Command::new("mkfifo")
                .arg(&pipe)
                .status()
                .unwrap()
                .success()
        );
        std::fs::hard_link(file, file.with_extension("kept")).unwrap();
        std::fs::rename(pipe, file).unwrap();
    }

    let ask_status = async || cli("cluster status").await;
    let names_cause = |output: &Output| (out(output) + &err(output)).contains("its data hang");
    let status = repeat_until(ask_status, names_cause).await;
    assert!(names_cause(&status), "{}{}", out(&status), err(&status));
    assert!(!status.status.success());

    let doctor = cli("doctor -o json").await;
    assert!(out(&doctor).contains("its disk hangs"), "{}", out(&doctor));
    assert!(!doctor.status.success());

    let has_moved = |output: &Output| read_leader(output).is_some_and(|id| id != leader);
    assert!(has_moved(&repeat_until(ask_leader, has_moved).await));

    let _writers = files.map(|file| {
        let writer = File::options().read(true).write(true).open(&file).unwrap();
        std::fs::rename(file.with_extension("kept"), file).unwrap();
        writer
    });
    let status = repeat_until(ask_status, |output| output.status.success()).await;
    assert!(status.status.success(), "{}{}", out(&status), err(&status));
}
