//! Tests the generated traffic and the data behind it.

mod arrivals;
mod organisation;
mod world;
