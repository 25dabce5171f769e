//! Tests the organisations of `meridian load` and `meridian demo` as configuration files.

use meridian_proto::livechat::v1::Configuration;
use meridian_traffic::generate::{OrganisationParameters, generate};
use meridian_traffic::world::Demographics;

use super::{ConfigFile, ConfigYaml};
use crate::error::CliError;

fn generate_organisation(agents: u32) -> Configuration {
    let parameters = OrganisationParameters {
        agents,
        ..Default::default()
    };
    generate(&Demographics::load().unwrap(), parameters).unwrap()
}

fn write_file(configuration: Configuration) -> String {
    crate::output::encode_yaml(&ConfigYaml::from(configuration)).unwrap()
}

fn read_file(text: &str) -> Result<Configuration, CliError> {
    let file = ConfigFile::parse("config.yaml", text)?;
    file.reject_dangling(None)?;
    Ok(file.configuration)
}

#[test]
#[ignore = "slow"]
fn slow_every_size_is_valid_and_round_trips() {
    for agents in [5, 6, 97, 300, 5_000] {
        let text = write_file(generate_organisation(agents));
        let read = read_file(&text).unwrap();
        assert!(write_file(read) == text, "{agents} agents");
    }
}

#[test]
fn names_the_invalid_field() {
    type Corruption = fn(&mut Configuration);
    let corruptions: [(&str, Corruption); 4] = [
        ("agents[0].queues[0]", |c| {
            c.agents[0].queues[0] = "nowhere".to_owned()
        }),
        ("agents[0].capacity", |c| c.agents[0].capacity = 0),
        ("agents[1].id", |c| c.agents[1].id = c.agents[0].id.clone()),
        ("queues[0].max_size", |c| c.queues[0].max_size = 2_000_000),
    ];
    for (field, corrupt) in corruptions {
        let mut organisation = generate_organisation(5);
        corrupt(&mut organisation);

        let Err(CliError::Invalid { violations, .. }) = read_file(&write_file(organisation)) else {
            panic!("{field} was accepted");
        };
        assert_eq!(violations[0].field, field);
    }
}
