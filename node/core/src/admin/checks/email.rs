//! Checks the support addresses of a workspace.

use crate::model::Workspace;
use crate::model::reply_variable::{UnknownVariable, fill_variables};
use crate::model::validate::{CheckResult, invalid};

pub(super) fn check_support_addresses(workspace: &Workspace) -> CheckResult {
    for (i, support) in workspace.support_addresses.iter().enumerate() {
        if !is_plain_address(&support.address) {
            return Err(invalid(
                format!("workspace.support_addresses[{i}].address"),
                "is not a plain email address in lower case",
                "give one such as help@example.com",
            ));
        }
    }
    Ok(())
}

pub(super) fn check_signature(workspace: &Workspace) -> CheckResult {
    match fill_variables(&workspace.email_signature, |_| "") {
        Ok(_) => Ok(()),
        Err(UnknownVariable(name)) => Err(invalid(
            "workspace.email_signature".to_owned(),
            format!("has the unknown variable '{name}'"),
            "use agent_name or workspace_name",
        )),
    }
}

fn is_plain_address(address: &str) -> bool {
    let parts = address.split_once('@');
    parts.is_some_and(|(user, domain)| is_plain_part(user) && is_plain_part(domain))
}

fn is_plain_part(part: &str) -> bool {
    let mut bytes = part.bytes();
    !part.is_empty()
        && bytes.all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-' | b'_' | b'+'))
}
