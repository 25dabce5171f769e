//! Tests of the decisions of `meridian deploy`. `make test-deploy` runs it on real machines.

use std::collections::BTreeMap;

use clap::Parser;
use meridian_proto::livechat::v1 as api;

use super::DeployCommand;
use super::checks::{ServerState, add_margin, parse_median_ms};
use super::node_env::{collect_variables, merge_variables};
use super::package::{choose_package, find_package};
use super::record::{DeploymentRecord, ServerRecord};
use super::rollout::{MemberStep, choose_step};
use super::ssh::SshTarget;
use super::summary::advise_shared_name;
use super::team::build_starter_team;
use crate::commands::cluster::barrier::needs_barrier;

const SINGLE: &str = "chat.example.com --website www.example.com --user ana";

#[derive(Parser)]
struct DeployLine {
    #[command(flatten)]
    command: DeployCommand,
}

fn run_line(
    record: &mut DeploymentRecord,
    line: &str,
) -> Result<Vec<ServerRecord>, Box<dyn std::error::Error>> {
    let words = shlex::split(&format!("deploy {line}")).unwrap();
    let command = DeployLine::try_parse_from(words)?.command;
    Ok(command.update_record(record)?)
}

fn record_of(line: &str) -> DeploymentRecord {
    let mut record = DeploymentRecord::default();
    run_line(&mut record, line).unwrap();
    record
}

fn state_of(facts: &str) -> ServerState {
    let ssh = SshTarget {
        user: "root".to_owned(),
        host: "eu.example.com".to_owned(),
        socket: None,
    };
    ServerState::parse(
        ssh,
        &format!("Welcome!\n\nnow_ms=1\narchitecture=amd64\n{facts}"),
    )
}

fn server_of(node_id: u64, has_joined: bool) -> ServerRecord {
    ServerRecord {
        host: "eu.example.com".to_owned(),
        region: "eu".to_owned(),
        node_id,
        has_joined,
    }
}

#[test]
fn bad_arguments_name_their_cure() {
    for (line, cure) in [
        ("", "name the server"),
        ("https://chat.example.com", "without https://"),
        ("-- -oProxyCommand.example.com", "give a DNS name"),
        ("fd00::1", "is an IPv6 address"),
        ("10.0.0.1:443", "or a port"),
        ("a.example.com b.example.com", "give 1, 3 or 5"),
        ("a.example.com b.example.com A.example.com.", "given twice"),
        (
            "a.example b.example c.example --website a.example",
            "shared store",
        ),
        ("a.example.com --website http://a.example", "an origin"),
        ("a.example.com --website a.example/shop", "without a path"),
        ("a.example.com --backup-to /backups", "s3://BUCKET"),
        ("a.example.com --set MERIDIAN_NODE_ID=1", "differs between"),
        ("a.example.com --set 'A=1\nB=2'", "on one line"),
        ("a.example.com --name ../other", "start with a letter"),
    ] {
        let error = run_line(&mut DeploymentRecord::default(), line).unwrap_err();
        assert!(error.to_string().contains(cure), "{line}: {error}");
    }
}

#[test]
fn all_missing_options_are_named_at_once() {
    let line = "10.0.0.1 us=10.0.0.2 10.0.0.3 --website example.com";
    let error = run_line(&mut DeploymentRecord::default(), line).unwrap_err();

    for cure in [
        "REGION=10.0.0.1",
        "REGION=10.0.0.3",
        "--private",
        "--attachments",
    ] {
        assert!(error.to_string().contains(cure), "{cure}: {error}");
    }
    record_of(
        "eu=10.0.0.1 us=10.0.0.2 ap=10.0.0.3 --website a.example --private --attachments off",
    );
}

#[test]
fn a_cluster_without_a_website_needs_only_its_servers() {
    for (line, acme) in [
        ("eu.example.com us.example.com ap.example.com", "true"),
        ("eu.internal us.internal ap.internal --private", "false"),
        ("eu=10.0.0.1 us=10.0.0.2 ap=10.0.0.3", "false"),
        ("router", "false"),
    ] {
        let mut record = record_of(line);
        record.is_formed = true;
        run_line(&mut record, "").unwrap();

        let variables = collect_variables(&record, &record.servers[0], false);
        assert_eq!(variables["MERIDIAN_ACME"], acme, "{line}");
        assert_eq!(variables["MERIDIAN_ATTACHMENTS"], "", "{line}");
        assert_eq!(advise_shared_name(&record), None, "{line}");
    }
}

#[test]
fn a_new_address_does_not_make_a_public_cluster_private() {
    let mut record = record_of("chat.example.com");
    record.is_formed = true;

    let error = run_line(&mut record, "chat.example.com us=10.0.0.2 ap=10.0.0.3").unwrap_err();
    assert!(error.to_string().starts_with("--private"), "{error}");
}

#[test]
fn only_a_new_single_server_gets_local_backups() {
    let find_store = |record: &DeploymentRecord| {
        let store = record.find_setting("MERIDIAN_BACKUP_TO");
        store.unwrap_or_default().to_owned()
    };
    for (line, store) in [
        ("a.example", "/var/lib/meridian/local-backups"),
        ("a.example --backup-to s3://a/b", "s3://a/b"),
        ("a.example --set MERIDIAN_BACKUP_TO=", ""),
        ("a.example b.example c.example", ""),
    ] {
        let mut record = record_of(line);
        run_line(&mut record, "").unwrap();
        assert_eq!(find_store(&record), store, "{line}");
    }

    let mut existing = DeploymentRecord {
        is_formed: true,
        ..DeploymentRecord::default()
    };
    run_line(&mut existing, "a.example").unwrap();
    assert_eq!(find_store(&existing), "");
}

#[test]
fn growing_keeps_the_first_server_and_the_options() {
    let mut record = record_of(SINGLE);
    record.servers[0].node_id = 1;
    let all = "chat.example.com us.example.com asia=ap.example.com --attachments s3://a/b";
    assert!(run_line(&mut record, all).unwrap().is_empty());
    assert!(run_line(&mut record, "").unwrap().is_empty());

    let servers = record.servers.iter();
    let servers: Vec<_> = servers.map(|s| (s.region.as_str(), s.node_id)).collect();
    assert_eq!(servers, [("main", 1), ("us", 0), ("asia", 0)]);
    assert_eq!(record.websites, ["https://www.example.com"]);

    let omitted = run_line(&mut record.clone(), "us.example.com").unwrap();
    assert_eq!(omitted.len(), 2);
    for (line, cure) in [
        ("eu=chat.example.com", "cannot change"),
        ("--attachments s3://c/d", "the files are in s3://a/b"),
    ] {
        let error = run_line(&mut record.clone(), line).unwrap_err();
        assert!(error.to_string().contains(cure), "{line}: {error}");
    }
}

#[test]
fn turning_attachments_off_never_strands_files_silently() {
    for (option, place) in [
        ("", "/var/lib/meridian/attachments"),
        ("--attachments s3://a/b", "s3://a/b"),
    ] {
        let mut record = record_of(&format!("{SINGLE} {option}"));
        run_line(&mut record.clone(), "--attachments off").unwrap();

        record.is_formed = true;
        run_line(&mut record.clone(), "--attachments s3://a/b").unwrap();
        let error = run_line(&mut record, "--attachments off").unwrap_err();
        assert!(error.to_string().contains(place), "{error}");

        run_line(&mut record, "--set MERIDIAN_ATTACHMENTS=").unwrap();
        run_line(&mut record, "--attachments off").unwrap();
        assert_eq!(record.find_setting("MERIDIAN_ATTACHMENTS"), None);
    }
}

#[test]
fn several_servers_are_led_to_a_shared_name() {
    assert_eq!(advise_shared_name(&record_of(SINGLE)), None);

    let three = "eu.example.com us.example.com ap.example.com";
    let mut record = record_of(&format!("{three} --website example.com --attachments off"));
    let advice = advise_shared_name(&record).unwrap();
    let (_, options) = advice.split_once("meridian deploy ").unwrap();

    run_line(&mut record, &options.replace("NAME", "eu.example.com/")).unwrap();
    assert!(advise_shared_name(&record).is_some(), "one server's name");
    run_line(&mut record, &options.replace("NAME", "chat.example.com")).unwrap();
    assert_eq!(advise_shared_name(&record), None);
}

#[test]
fn node_env_keeps_other_lines_and_settles() {
    let set = r#"--set 'MERIDIAN_EMAIL_FROM="A" <a@example.com>' --set MERIDIAN_OTLP="#;
    let record = record_of(&format!("{SINGLE} --attachments off {set}"));
    let variables = collect_variables(&record, &record.servers[0], false);
    let existing = "# mine\nMERIDIAN_LOG_JSON=true\nMERIDIAN_REGION=a\nMERIDIAN_REGION=b\n\
                    MERIDIAN_OTLP=https://old\nMERIDIAN_ATTACHMENTS=/old\n";

    let merged = merge_variables(existing, &variables);
    let kept = "# mine\nMERIDIAN_LOG_JSON=true\nMERIDIAN_REGION=main\nMERIDIAN_ACME=true\n";
    assert!(merged.starts_with(kept), "{merged}");
    assert!(
        merged.contains(r#"FROM="\"A\" <a@example.com>""#),
        "{merged}"
    );
    assert!(!merged.contains("OTLP") && !merged.contains("ATTACHMENTS"));
    assert_eq!(merge_variables(&merged, &variables), merged);
    assert_eq!(merge_variables(&merged, &BTreeMap::new()), merged);
}

#[test]
fn an_empty_server_never_gets_a_members_id() {
    let member = |node_id, voter| api::Member {
        node_id,
        voter,
        peer_address: "eu.example.com:7101".to_owned(),
        ..Default::default()
    };
    let join = |needs_new_id, replaces| MemberStep::Join {
        needs_new_id,
        replaces,
    };

    for (server, has_data, members, step) in [
        (server_of(0, false), false, vec![], join(true, 0)),
        (
            server_of(2, true),
            true,
            vec![member(2, true)],
            MemberStep::Keep,
        ),
        // A lost disk, also before the record knew of the vote, and after a recovery.
        (
            server_of(2, true),
            false,
            vec![member(2, true)],
            join(true, 2),
        ),
        (
            server_of(2, false),
            false,
            vec![member(2, true)],
            join(true, 2),
        ),
        (server_of(2, true), false, vec![], join(true, 0)),
        // An interrupted replacement.
        (
            server_of(4, false),
            false,
            vec![member(2, true)],
            join(false, 2),
        ),
        (
            server_of(4, false),
            true,
            vec![member(2, true), member(4, false)],
            join(false, 2),
        ),
    ] {
        let chosen = choose_step(&server, has_data, &members).unwrap();
        assert_eq!(chosen, step, "{server:?} {has_data}");
    }
    assert!(choose_step(&server_of(2, true), true, &[]).is_err());
}

#[test]
fn foreign_nodes_and_listeners_are_problems() {
    for (facts, has_joined, expected) in [
        ("stamp=", false, ""),
        (
            "data=yes\nstamp=ours abc\nport_443=meridian-node\n\nA=1",
            true,
            "",
        ),
        ("data=yes\nstamp=", true, ""),
        ("data=yes\nstamp=", false, "did not install"),
        ("stamp=\n\nMERIDIAN_NODE_ID=1", false, "did not install"),
        ("stamp=theirs abc", true, "did not install"),
        ("port_443=nginx", false, "port 443 is in use by nginx"),
    ] {
        let problems = state_of(facts).find_problems("ours", &server_of(1, has_joined));
        let text: String = problems.iter().map(ToString::to_string).collect();
        assert_eq!(text.is_empty(), expected.is_empty(), "{facts}: {text}");
        assert!(text.contains(expected), "{facts}: {text}");
    }
}

#[test]
fn new_servers_get_the_clusters_version() {
    let directory = tempfile::tempdir().unwrap();
    for name in ["1_amd64", "2_amd64", "1_arm64"] {
        std::fs::write(directory.path().join(format!("meridian_{name}.deb")), "").unwrap();
    }
    let servers = [state_of("version=1\ndata=yes"), state_of("")];

    let package = find_package(directory.path(), &servers).unwrap().unwrap();
    assert!(package.path.ends_with("meridian_1_amd64.deb"));
    assert!(package.is_needed_by(&servers[1]));
    assert!(!package.is_needed_by(&state_of("version=2\ndata=yes")));
    assert!(
        find_package(directory.path(), &servers[..1])
            .unwrap()
            .is_none()
    );

    let servers = [state_of("version=3\ndata=yes"), state_of("")];
    let error = find_package(directory.path(), &servers).unwrap_err();
    assert!(error.to_string().contains("meridian_3_amd64.deb"));
}

#[test]
fn a_named_package_replaces_another_build_of_its_version() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("meridian_1_amd64.deb");
    std::fs::write(&path, "").unwrap();

    let package = choose_package(Some(&path), &[]).unwrap().unwrap();
    assert!(package.is_needed_by(&state_of("version=1")));

    let other = [state_of("version=1\ndata=yes\narchitecture=arm64")];
    let error = choose_package(Some(&path), &other).unwrap_err();
    assert!(error.to_string().contains("arm64"), "{error}");
}

#[test]
fn only_other_rules_in_a_cluster_or_a_closed_log_need_a_barrier() {
    for (members, next_rules, package_rules, expected) in [
        (3, "", "a", false),
        (3, "", "b", true),
        (1, "", "b", false),
        // An interrupted upgrade is finished or cancelled.
        (3, "b", "b", true),
        (3, "b", "a", true),
        (1, "b", "a", true),
    ] {
        let status = api::GetClusterStatusResponse {
            members: vec![api::Member::default(); members],
            rules: "a".to_owned(),
            next_rules: next_rules.to_owned(),
            ..Default::default()
        };
        let is_needed = needs_barrier(&status, package_rules);
        assert_eq!(is_needed, expected, "{status:?} {package_rules}");
    }
}

#[test]
fn round_trip_ignores_a_retransmission() {
    let measured_ms = parse_median_ms("1220000\n219400\n219100\n221000\n218000\n");
    assert_eq!((measured_ms, add_margin(measured_ms)), (220, 247));
}

#[test]
fn starter_team_serves_the_websites() {
    let team = build_starter_team(&record_of(&format!("{SINGLE} --website *.shop.example")));
    let team = team.unwrap();

    let widget = &team.workspace.unwrap().widgets[0];
    let origins = ["https://www.example.com", "https://*.shop.example"];
    assert_eq!(widget.origins, origins);
    assert_eq!(team.agents[0].name, "Ana");
    assert_eq!(team.agents[0].queues, widget.queues);
}

#[test]
fn new_credentials_are_checked_against_the_recorded_store_too() {
    let record = record_of(&format!("{SINGLE} --attachments s3://a/b"));
    let plain = DeployLine::parse_from(["deploy"]).command;
    let backups = DeployLine::parse_from(["deploy", "--backup-to", "s3://c/d"]).command;

    assert!(plain.list_affected_stores(&record).is_empty());
    assert_eq!(
        backups.list_affected_stores(&record),
        [("--backup-to", "s3://c/d"), ("--attachments", "s3://a/b")]
    );
}
