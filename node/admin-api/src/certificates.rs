//! Revokes client certificates, and lists the revocations.

use std::collections::BTreeSet;
use std::sync::Arc;

use meridian_admission::access::certificates::read_issue_time;
use meridian_admission::request::{audit_actor, origin_of, principal_of, request_key};
use meridian_core::command::Command;
use meridian_core::ids::Actor;
use meridian_core::model::certificate::RevokedCertificates;
use meridian_core::state::State;
use meridian_engine::driver::Driver;
use meridian_identity::credentials::AccessRole;
use meridian_proto::livechat::v1 as api;
use meridian_proto::time::to_timestamp;
use meridian_rpc::status::{conflict, invalid};
use meridian_time::{Millis, UtcTime};
use meridian_tls::Identity;
use meridian_tls::identity::client_uri;
use tonic::{Request, Status};

/// The greatest age of a certificate that a revocation may spare.
const KEPT_AGE_MS_MAX: Millis = Millis::DAY;

/// Revokes a name's certificates, and waits until the members have stored that.
pub(super) async fn revoke_certificates(
    driver: &Driver,
    request: Request<api::RevokeCertificatesRequest>,
) -> Result<api::RevokeCertificatesResponse, Status> {
    let origin = origin_of(&request);
    let principal = principal_of(&request);
    let certificate = request.extensions().get::<Arc<Identity>>().cloned();
    let request = request.into_inner();
    let id = request_key(&request.request_id, &request)?;
    check_name(&request.name)?;

    let own = certificate.filter(|own| own.name == request.name);
    let own_issued_at = own.map(|own| read_issue_time(&own));
    // A CA reads the wall clock, from which the cluster's time may differ.
    let before = choose_cutoff(own_issued_at, request.keep_own, driver.wall_clock())?;
    let name = request.name.clone();
    let command = Command::RevokeCertificates { name, before };
    let actor = audit_actor(&principal, request.actor)?;
    driver.write(id, actor, origin, command).await?;

    // A restarted node serves calls before it has caught up, so its disk must have the revocation.
    let missing_nodes = driver.flush_members().await?;
    Ok(describe_revocation(
        &driver.state(),
        &request.name,
        missing_nodes,
    ))
}

/// Lists the revocations by name.
pub(super) fn list_revocations(state: &State) -> api::ListRevokedCertificatesResponse {
    let all = state.keyring().revoked_certificates().values();
    api::ListRevokedCertificatesResponse {
        revoked: all.map(revocation_to_api).collect(),
    }
}

/// Rejects a name that no client certificate has, so that no revocation seems to cover a node.
fn check_name(name: &str) -> Result<(), Status> {
    let node_id = name
        .strip_prefix("node-")
        .and_then(|rest| rest.split('.').next());
    if node_id.is_some_and(|id| id.parse::<u64>().is_ok()) {
        let problem = "names a node, whose certificate cannot be revoked; rotate the CA \
                       (docs/operate/security.md)";
        return Err(invalid("name", problem));
    }

    if client_uri("any", "any", name).is_err() {
        let problem = "is not the name of a client; give it as for `meridian certs client`";
        return Err(invalid("name", problem));
    }
    Ok(())
}

/// Returns the time from which certificates stay valid.
///
/// `own_issued_at` is set if the caller's certificate has the revoked name. That certificate always
/// survives, so no revocation locks the last operator out.
fn choose_cutoff(
    own_issued_at: Option<UtcTime>,
    keep_own: bool,
    now: UtcTime,
) -> Result<UtcTime, Status> {
    match own_issued_at {
        None if keep_own => Err(invalid(
            "keep_own",
            "needs a certificate of that name; leave it out",
        )),
        None => Ok(now),
        // An old certificate may be a copy of the stolen one.
        Some(issued_at) if keep_own && now.since(issued_at) < KEPT_AGE_MS_MAX => Ok(issued_at),
        Some(_) => Err(conflict(
            "this would revoke your own certificate; issue a new one with `meridian certs client`, \
             and repeat the command with that certificate and --keep-own",
        )),
    }
}

fn describe_revocation(
    state: &State,
    name: &str,
    missing_nodes: Vec<u64>,
) -> api::RevokeCertificatesResponse {
    let names = find_reachable_names(state, name);
    let keys = state.keyring().api_keys().values();
    let keys = keys.filter(|key| {
        is_operator_among(&key.by, &names) || key.subject.as_ref().unwrap_or(&key.id) == name
    });
    let tokens = state.meta().join_tokens.iter();
    let tokens = tokens.filter(|(_, token)| is_operator_among(&token.by, &names));

    let revoked = state.keyring().revoked_certificates().get(name);
    api::RevokeCertificatesResponse {
        revoked: revoked.map(revocation_to_api),
        api_key_ids: keys.map(|key| key.id.clone()).collect(),
        join_token_node_ids: tokens.map(|(node, _)| *node).collect(),
        missing_nodes,
    }
}

/// Returns the names under which an operator can act: their own, and those of the keys they made.
fn find_reachable_names<'a>(state: &'a State, name: &'a str) -> BTreeSet<&'a str> {
    let mut names = BTreeSet::from([name]);
    loop {
        let count = names.len();
        for key in state.keyring().api_keys().values() {
            if key.role == AccessRole::Operator.as_str() && is_operator_among(&key.by, &names) {
                names.insert(key.subject.as_ref().unwrap_or(&key.id).as_str());
            }
        }
        if names.len() == count {
            return names;
        }
    }
}

fn is_operator_among(actor: &Actor, names: &BTreeSet<&str>) -> bool {
    let name = actor.strip_kind(AccessRole::Operator.as_str());
    name.is_some_and(|name| names.contains(name))
}

fn revocation_to_api(revoked: &RevokedCertificates) -> api::RevokedCertificates {
    api::RevokedCertificates {
        name: revoked.name.clone(),
        issued_before: to_timestamp(revoked.before),
        revoked_by: revoked.by.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_certificate_revokes_its_own_name() {
        let now = UtcTime::EPOCH + Millis::from_days(100);
        let recent = now - Millis::HOUR;
        let old = now - Millis::from_days(2);

        assert_eq!(choose_cutoff(None, false, now).ok(), Some(now));
        assert_eq!(choose_cutoff(Some(recent), true, now).ok(), Some(recent));
        assert!(choose_cutoff(Some(recent), false, now).is_err());
        assert!(choose_cutoff(Some(old), true, now).is_err());
        assert!(choose_cutoff(None, true, now).is_err());
    }

    #[test]
    fn the_names_of_nodes_are_rejected() {
        for name in [
            "node-3",
            "node-3.chat.meridian",
            "node 3 of chat",
            "operator:ana",
        ] {
            assert!(check_name(name).is_err(), "{name}");
        }
        for name in ["ana@example.com", "node-exporter"] {
            assert!(check_name(name).is_ok(), "{name}");
        }
    }
}
