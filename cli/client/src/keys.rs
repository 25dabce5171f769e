//! Generates secrets and API keys.

use meridian_proto::livechat::v1 as api;
use sha2::{Digest as _, Sha256};

/// An API key that the cluster does not know yet.
pub struct NewApiKey {
    /// The request that creates the key. It holds only the digest of the secret.
    pub request: api::CreateApiKeyRequest,
    /// The bearer token, which holds the secret.
    pub token: String,
}

impl NewApiKey {
    /// Gives `key` a random secret.
    pub fn generate(key: api::ApiKey, request_id: String, actor: String) -> Self {
        let (secret, secret_sha256) = generate_secret();
        Self {
            token: format!("mkey.{}.{secret}", key.api_key_id),
            request: api::CreateApiKeyRequest {
                request_id,
                api_key: Some(key),
                secret_sha256,
                actor,
            },
        }
    }
}

/// Generates a secret and its SHA-256 digest. The cluster stores only the digest.
pub fn generate_secret() -> (String, Vec<u8>) {
    let secret: [u8; 32] = rand::random();
    let secret: String = secret.iter().map(|byte| format!("{byte:02x}")).collect();
    let digest = Sha256::digest(&secret).to_vec();
    (secret, digest)
}
