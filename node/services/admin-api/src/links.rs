//! Describes broken links for operators, and suggests a fix for each.

use meridian_core::ids::NodeId;
use meridian_proto::livechat::v1::{Finding, Severity};
use meridian_proto::peer::v1::{LinkCause, LinkFault};
use meridian_raft::{LinkTable, PingError, RaftStatus};

/// Describes the broken links between members.
pub(crate) fn list_broken_links(links: &LinkTable, status: &RaftStatus) -> Vec<Finding> {
    let name = |id: NodeId| {
        let member = status.members.get(&id)?;
        Some(format!("node {id} in {}", member.node.region))
    };

    let findings = links.list_broken().filter_map(|(from, to, fault)| {
        Some(Finding {
            severity: Severity::Warning.into(),
            kind: "link".to_owned(),
            id: format!("{from}-{to}"),
            problem: describe_fault(&name(from)?, &name(to)?, fault),
            fix: suggest_link_fix(fault.cause()).to_owned(),
        })
    });
    findings.collect()
}

fn describe_fault(from: &str, to: &str, fault: &LinkFault) -> String {
    let to = format!("{to} at {}", fault.address);
    let what = match fault.cause() {
        LinkCause::Lookup => format!("DNS is slow or fails when {from} looks up {to}"),
        LinkCause::Refused => format!("connections from {from} to {to} are refused"),
        LinkCause::Certificate => format!("TLS fails when {from} connects to {to}"),
        LinkCause::Rejected => format!("{from} is rejected by {to}"),
        LinkCause::LargePackets => format!("large packets do not pass between {from} and {to}"),
        LinkCause::Lag => format!("the link from {from} to {to} lags"),
        LinkCause::NoAnswer | LinkCause::Unspecified => {
            format!("new connections from {from} to {to} get no answer, although that node runs")
        }
    };
    format!("{what} ({})", fault.detail)
}

/// Returns the fix for a broken link to a running member. It never suggests a restart, because that
/// would close the connections that may still work.
fn suggest_link_fix(cause: LinkCause) -> &'static str {
    match cause {
        LinkCause::Lookup => {
            "check that name, and the name servers of the node that looks it up; until it \
             restarts, that node uses the last address that it knew"
        }
        LinkCause::Certificate => {
            "give both nodes the current CA file and a certificate that it has signed; they \
             reload these files by themselves, so restart no node"
        }
        LinkCause::Rejected => {
            "a node runs at that address: check its cluster, its id and its certificate"
        }
        LinkCause::LargePackets => {
            "check the MTU and the packet loss of that path, with `ping -M do -s 1472 HOST`"
        }
        LinkCause::Lag => "check that path for congestion",
        LinkCause::Refused | LinkCause::NoAnswer | LinkCause::Unspecified => {
            "check the route and the firewalls between these two nodes, and restart no node"
        }
    }
}

/// Returns the next step for member `to`, whose ping from `from` has failed. The table knows more
/// than that ping.
pub(crate) fn suggest_ping_fix(
    error: &PingError,
    links: &LinkTable,
    from: NodeId,
    to: NodeId,
) -> &'static str {
    match (error, links.find_fault(from, to).map(LinkFault::cause)) {
        (PingError::Rejected(_) | PingError::Removed, _) => suggest_link_fix(LinkCause::Rejected),
        (_, Some(LinkCause::Certificate)) => suggest_link_fix(LinkCause::Certificate),
        (PingError::Unreachable(_), _) if links.is_running(to) => {
            "another node's last check still reached it, so look again in a minute, and restart \
             nothing until then"
        }
        // The name of a pod that does not run has no address.
        (_, Some(LinkCause::Lookup)) => "start it, or check its name and the name servers",
        // A node that waits for a rebuild does not listen for peers.
        _ => "start it, or read its log if it runs, or make that address reachable",
    }
}
