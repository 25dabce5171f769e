//! Admits calls: limits connections and checks credentials.

pub mod access;
pub mod ingress;
