//! Ensures that every method of the API joins the search, or has a reason not to.

use std::collections::BTreeSet;

use prost::Message as _;
use prost_types::FileDescriptorSet;

/// Returns the rows of `methods.txt`, as method and remark.
fn list_rows() -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = include_str!("methods.txt").lines();
    let rows = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    rows.map(|row| {
        let (method, remark) = row.split_once(' ').expect("a method and a remark");
        (method, remark.trim())
    })
}

/// Returns the methods that must succeed in a batch.
pub fn list_played_methods() -> impl Iterator<Item = &'static str> {
    list_rows().filter_map(|(method, remark)| (remark == "played").then_some(method))
}

#[test]
fn every_method_is_played_or_has_a_reason() {
    let set = FileDescriptorSet::decode(meridian_proto::FILE_DESCRIPTOR_SET).expect("descriptors");
    let mut methods = BTreeSet::new();
    for service in set.file.iter().flat_map(|file| &file.service) {
        let names = service.method.iter().map(|method| method.name());
        methods.extend(names.map(|name| format!("{}/{name}", service.name())));
    }

    let listed: BTreeSet<_> = list_rows().map(|(method, _)| method.to_owned()).collect();
    let different: Vec<_> = methods.symmetric_difference(&listed).collect();
    assert!(
        different.is_empty(),
        "the API and tests/sim/tests/leaks/methods.txt differ in {different:?}; play a new method, \
         or list it with a reason"
    );
}
