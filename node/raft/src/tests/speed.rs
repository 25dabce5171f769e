//! Measures commit throughput. Run with `cargo test speed -- --ignored --nocapture`.

use std::time::Instant;

use super::add_command;
use super::cluster::RaftTestCluster;
use crate::Timing;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "by hand: a measurement, in which nothing can fail"]
async fn manual_speed_of_commits() {
    for nodes in [1, 3] {
        let cluster =
            RaftTestCluster::uninitialized(nodes, Timing::derive(5, 50).unwrap(), None).await;
        cluster.initialize().await;
        cluster.propose(&add_command("a", 1)).await;
        let leader = cluster.wait_leader().await;
        for clients in [1, 64, 1_000] {
            let each = if clients == 1 { 500 } else { 20_000 / clients };
            let start = Instant::now();
            let tasks = (0..clients).map(|client| {
                let group = cluster.group(leader).clone();
                tokio::spawn(async move {
                    for _ in 0..each {
                        let command = add_command(&format!("c{client}"), 1);
                        group.propose(command).await.unwrap();
                    }
                })
            });
            for task in tasks.collect::<Vec<_>>() {
                task.await.unwrap();
            }
            let rate = f64::from(clients * each) / start.elapsed().as_secs_f64();
            println!("{nodes} nodes, {clients} clients: {rate:.0} commits/s");
        }
        cluster.shutdown().await;
    }
}
