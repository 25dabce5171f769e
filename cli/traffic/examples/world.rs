//! Prints a generated organisation as a configuration file for `meridian apply -f`.
//!
//! The arguments are the number of agents and the seed:
//! `cargo run -p meridian-traffic --example world -- 300 1 > config.yaml`
//!
//! Standard error lists languages that lack a fluent agent at some hour in the week of 2026-11-23.

use meridian_traffic::coverage::coverage;
use meridian_traffic::format::Level;
use meridian_traffic::generate::{OrganisationParameters, generate};
use meridian_traffic::world::Demographics;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let mut parameters = OrganisationParameters::default();
    if let Some(agents) = arguments.next() {
        parameters.agents = agents.parse()?;
    }
    if let Some(seed) = arguments.next() {
        parameters.seed = seed.parse()?;
    }
    let organisation = generate(&Demographics::load()?, parameters)?;
    organisation.check()?;
    let week = coverage(&organisation, 1_795_392_000_000, 168, Level::Fluent)?;
    for language in week.on_shift.keys() {
        if let Some(gaps) = week.gaps(language).filter(|g| *g > 0) {
            eprintln!("{language}: no fluent agent on shift in {gaps} of 168 hours");
        }
    }
    print!("{}", organisation.to_yaml()?);
    Ok(())
}
