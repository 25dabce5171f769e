//! Fuzzes credentials: certificates, cluster tokens and OIDC tokens.

use std::sync::Arc;

use jsonwebtoken::jwk::{Jwk, JwkSet};
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode};
use meridian_admission::access::Scope;
use meridian_admission::access::oidc::{OidcError, OidcProvider};
use meridian_core::command::{Command, StampedCommand};
use meridian_core::ids::ChatId;
use meridian_core::model::access::{ApiKey, Digest, Secret};
use meridian_core::model::nodes::JoinToken;
use meridian_core::state::State;
use meridian_environment::env::Environment;
use meridian_environment::settings::access::OidcSettings;
use meridian_identity::credentials::AccessRole;
use meridian_identity::credentials::sessions::StaffSession;
use meridian_identity::credentials::tokens::{self, Credential};
use meridian_storage::MemoryStorage;
use meridian_time::{Millis, UtcTime};
use meridian_tls::identity::{Identity, client_uri, node_name};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::assert_names_field;
use crate::source::FuzzInput;

/// Fuzzes certificates. Any parsed identity must appear in the certificate in its canonical form.
pub fn certificate(data: &[u8]) {
    let Ok(who) = Identity::from_certificate(data, "chat") else {
        return;
    };
    let mut names = Vec::new();
    if let Some(id) = who.node {
        let name = node_name("chat", id).expect("a name");
        names.push(name.to_str().into_owned());
    }
    if let Some(role) = &who.role {
        names.push(client_uri("chat", role, &who.name).expect("plain words"));
    }
    for name in names {
        let stands = |there: &[u8]| there.eq_ignore_ascii_case(name.as_bytes());
        assert!(data.windows(name.len()).any(stands), "{who:?}: {name}");
    }
}

/// The expiry of the cluster tokens: one day after time 0.
const EXPIRES_AT: UtcTime = UtcTime::from_millis(86_400_000);

thread_local! {
    /// A state with one valid token of each kind, and the credential of each token.
    static MADE: (State, [(String, Credential); 4]) = token_fixture();
    static COMPANY: FuzzIssuer = FuzzIssuer::new();
}

fn token_fixture() -> (State, [(String, Credential); 4]) {
    let secret: Digest = Sha256::digest("s3cret").into();
    let key = ApiKey {
        id: "web.site".to_owned(),
        role: "visitor".to_owned(),
        subject: None,
        namespace: None,
        queues: Vec::new(),
        secret,
        until: EXPIRES_AT,
        by: Default::default(),
        at: UtcTime::EPOCH,
    };
    let join_token = JoinToken {
        secret,
        until: EXPIRES_AT,
        replaces: None,
        by: Default::default(),
        at: UtcTime::EPOCH,
    };
    let commands = [
        Command::SignTokens {
            secret: Secret([7; 32]),
            replace: true,
        },
        Command::PutApiKey(key),
        Command::CreateJoinToken {
            node: 4,
            join_token,
        },
    ];
    let mut state = State::default();
    for (index, command) in (1..).zip(commands) {
        let stamped = StampedCommand::new(index, UtcTime::EPOCH, "operator", command);
        state.apply(&stamped).result.expect("the command succeeds");
    }
    let chat = tokens::issue_chat_token(&ChatId::from("c1"), &state).expect("a secret");
    let session = StaffSession::new("anna".into(), AccessRole::Agent, &state);
    let all = [
        session.sign(&state, UtcTime::EPOCH).expect("a secret"),
        chat,
        "mkey.web.site.s3cret".to_owned(),
        "mjoin.4.s3cret".to_owned(),
    ];
    let all = all.map(|token| {
        let shows = tokens::verify_token(&token, &state, UtcTime::EPOCH).expect("a good token");
        (token, shows)
    });
    (state, all)
}

/// Fuzzes cluster tokens. An accepted token must yield an issued credential and respect its expiry.
pub fn shown(data: &[u8]) {
    let mut source = FuzzInput::new(data);
    MADE.with(|(state, good)| {
        let (token, _) = &good[source.below(good.len())];
        let from = source.below(token.len() + 1);
        let to = from + source.below(token.len() - from + 1);
        let foreign = String::from_utf8_lossy(source.bytes(200));
        let changed = [&token[..from], &foreign, &token[to..]].concat();
        for token in [&changed[..], &foreign[..]] {
            if let Some(credential) = tokens::verify_token(token, state, UtcTime::EPOCH) {
                assert!(
                    good.iter().any(|(_, shows)| *shows == credential),
                    "{token}"
                );
                assert!(tokens::is_cluster_token(token), "{token}");
            }
            let late = tokens::verify_token(token, state, EXPIRES_AT);
            assert!(late.is_none() || tokens::is_chat_token(token), "{token}");
        }
    });
}

const ISSUER: &str = "https://login.example.com/";
const NOW: UtcTime = UtcTime::from_millis(1_800_000_000_000);

/// The signing key: the first key of RFC 8032, 7.1, as PKCS #8.
const KEY: [u8; 48] = [
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
    0x9d, 0x61, 0xb1, 0x9d, 0xef, 0xfd, 0x5a, 0x60, 0xba, 0x84, 0x4a, 0xf4, 0x92, 0xec, 0x2c, 0xc4,
    0x44, 0x49, 0xc5, 0x69, 0x7b, 0x32, 0x69, 0x19, 0x70, 0x3b, 0xac, 0x03, 0x1c, 0xae, 0x7f, 0x60,
];

/// An OIDC provider and a verifier that trusts it.
struct FuzzIssuer {
    verifier: Arc<OidcProvider>,
    key: EncodingKey,
}

impl FuzzIssuer {
    fn new() -> Self {
        let key = EncodingKey::from_ed_der(&KEY);
        let published = Jwk::from_encoding_key(&key, Algorithm::EdDSA).expect("a public key");
        let keys = JwkSet {
            keys: vec![published],
        };
        let file = tempfile::NamedTempFile::new().expect("a file");
        serde_json::to_writer(&file, &keys).expect("written");
        let settings = OidcSettings {
            issuer: Some(ISSUER.to_owned()),
            audience: Some("chat".to_owned()),
            keys: Some(file.path().to_owned()),
            name_claim: "email".to_owned(),
            domain: Some("example.com".to_owned()),
            role_claim: "realm.groups".to_owned(),
            roles: Vec::new(),
        };
        let network = Environment::with_storage(Arc::new(MemoryStorage::new())).network;
        let sign_on = OidcProvider::open(&settings, network, true).expect("good settings");
        Self {
            verifier: sign_on.expect("OIDC is enabled"),
            key,
        }
    }

    fn sign_claims(&self, claims: &Value) -> String {
        encode(&Header::new(Algorithm::EdDSA), claims, &self.key).expect("a token")
    }
}

/// Fuzzes OIDC tokens. Forged or modified tokens are rejected, and signed claims grant only a role
/// that they name.
pub fn sign_on(data: &[u8]) {
    COMPANY.with(|company| {
        let good = company.sign_claims(&json!({
            "iss": ISSUER,
            "aud": "chat",
            "exp": NOW.period(Millis::SECOND),
            "email": "anna@example.com",
            "realm": { "groups": "agent" },
        }));
        let who = |token: &str| company.verifier.authenticate(token, NOW);
        assert!(who(&good).is_ok());
        let text = String::from_utf8_lossy(data);
        let mut forged = vec![text.to_string()];
        for part in 0..3 {
            let mut parts: Vec<&str> = good.split('.').collect();
            parts[part] = &text;
            forged.push(parts.join("."));
        }
        for token in forged {
            assert!(token == good || who(&token).is_err(), "{token}");
        }
        let Ok(claims @ Value::Object(_)) = serde_json::from_slice::<Value>(data) else {
            return;
        };
        match who(&company.sign_claims(&claims)) {
            Ok(who) => {
                assert!(
                    who.role >= AccessRole::Agent && !who.name.is_empty(),
                    "{who:?}"
                );
                assert!(claims.to_string().contains(who.role.as_str()), "{who:?}");
                assert_eq!(who.scope, Scope::One(who.name));
            }
            Err(refusal) => {
                if let OidcError::ClaimMismatch { claim, .. } | OidcError::MissingClaim(claim) =
                    &refusal
                {
                    assert_names_field(claim, &refusal);
                }
            }
        }
    });
}
