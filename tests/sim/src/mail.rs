//! An in-memory mail server that records, fails and stalls by seed.

use std::collections::BTreeMap;

use mail_parser::MessageParser;
use meridian_environment::delivery::DeliveryError;
use meridian_environment::env::MailServer;
use meridian_workload::promises::{EmailFate, ReceivedEmail};
use meridian_workload::trace::Trace;
use parking_lot::Mutex;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use tokio::time::Instant;

/// The mail server of all nodes.
pub struct SimMailServer {
    trace: Trace,
    state: Mutex<MailState>,
}

struct MailState {
    /// The source of faults; `None` = the server is healthy.
    faults: Option<ChaCha8Rng>,
    /// The recipients so far, with true if the mailbox exists.
    mailboxes: BTreeMap<String, bool>,
    emails: Vec<ReceivedEmail>,
}

/// The server's response to one call.
#[derive(Clone, Copy, Debug)]
enum MailResponse {
    Accept,
    /// The server accepts the email, but the connection breaks before it says so.
    AcceptSilently,
    UnknownMailbox,
    TryLater,
    Down,
    Stall,
}

impl SimMailServer {
    /// Creates a server that draws its faults from `faults`.
    pub fn new(trace: Trace, faults: Option<ChaCha8Rng>) -> Self {
        let state = MailState {
            faults,
            mailboxes: BTreeMap::new(),
            emails: Vec::new(),
        };
        Self {
            trace,
            state: Mutex::new(state),
        }
    }

    /// Stops the faults. Unknown mailboxes stay unknown. Returns true if there were faults.
    pub fn heal(&self) -> bool {
        self.state.lock().faults.take().is_some()
    }

    /// Returns the emails of all calls so far.
    pub fn emails(&self) -> Vec<ReceivedEmail> {
        self.state.lock().emails.clone()
    }

    fn record_call(&self, message: &lettre::Message) -> MailResponse {
        let bytes = message.formatted();
        let parsed = MessageParser::default().parse(&bytes);
        let parsed = parsed.expect("a node sends valid MIME");
        let address = message.envelope().to()[0].to_string();

        let mut state = self.state.lock();
        let response = state.choose_response(&address);
        self.trace
            .log_event(format!("email to {address}: {response:?}"));

        state.emails.push(ReceivedEmail {
            at: Instant::now(),
            address,
            message_id: parsed.message_id().unwrap_or_default().to_owned(),
            text: parsed.body_text(0).unwrap_or_default().into_owned(),
            fate: match response {
                MailResponse::Accept | MailResponse::AcceptSilently => EmailFate::Accepted,
                MailResponse::UnknownMailbox => EmailFate::Rejected,
                _ => EmailFate::Postponed,
            },
        });
        response
    }
}

impl MailState {
    fn choose_response(&mut self, address: &str) -> MailResponse {
        let exists = self.mailboxes.entry(address.to_owned()).or_insert_with(|| {
            let faults = self.faults.as_mut();
            faults.is_none_or(|random| random.random_bool(0.8))
        });

        match self.faults.as_mut().map(|r| r.random_range(0..20)) {
            Some(0) => MailResponse::Stall,
            Some(1..4) => MailResponse::Down,
            _ if !*exists => MailResponse::UnknownMailbox,
            Some(4..7) => MailResponse::TryLater,
            Some(7..10) => MailResponse::AcceptSilently,
            _ => MailResponse::Accept,
        }
    }
}

#[tonic::async_trait]
impl MailServer for SimMailServer {
    async fn send_email(
        &self,
        message: &lettre::Message,
    ) -> Result<Vec<lettre::Address>, DeliveryError> {
        match self.record_call(message) {
            MailResponse::Accept => Ok(Vec::new()),
            MailResponse::AcceptSilently => Err(DeliveryError::Transient("reset".into())),
            MailResponse::UnknownMailbox => Err(DeliveryError::Permanent("550".into())),
            MailResponse::TryLater => Err(DeliveryError::Transient("451".into())),
            MailResponse::Down => Err(DeliveryError::Unavailable("refused".into())),
            MailResponse::Stall => std::future::pending().await,
        }
    }
}
