//! Tests every proof and role against every call about a chat or a contact, as table.txt lists.

use std::collections::BTreeSet;

use meridian_rpc::protocol::ATTACHMENTS_PATH;

use super::*;

const TABLE: &str = include_str!("table.txt");
const EXCEPTIONS: &str = include_str!("table_exceptions.txt");
/// The first message of each caller's own chat.
const OWN_TOPIC: &str = "Ottawa";
/// The first message of the stranger's chat.
const FOREIGN_TOPIC: &str = "Zanzibar";

/// A method of the API.
struct ApiMethod {
    /// The names of the request's fields.
    fields: Vec<String>,
    is_stream: bool,
}

/// A line of the table.
struct TableRow {
    call: &'static str,
    /// One mark per caller, for their own chat.
    own: String,
    /// One mark per caller, for the stranger's chat.
    foreign: String,
    request: &'static str,
}

/// A column of the table.
struct TableCaller {
    name: &'static str,
    browser: Browser,
    /// The path before each call.
    prefix: String,
    /// The fields that name a staff member, in a request.
    fields: Value,
    /// The parameters that name a staff member, in a query.
    query: String,
    own_chat: String,
}

/// The chat that a call names.
#[derive(Clone, Copy)]
struct TargetChat<'a> {
    id: &'a str,
    topic: &'a str,
}

/// A response, or the start of a stream.
struct CallOutcome {
    is_success: bool,
    text: String,
}

impl CallOutcome {
    fn fits_mark(&self, mark: char, chat: TargetChat<'_>) -> bool {
        let lower = self.text.to_lowercase();
        let is_denied = lower.contains("permission_denied") || lower.contains("unauthenticated");
        let is_shown = self.text.contains(chat.topic);

        match mark {
            '-' => is_denied && !is_shown,
            'x' => !self.is_success && !is_shown,
            'h' => !is_denied && !is_shown,
            'Y' => !is_denied,
            'S' => is_shown,
            _ => panic!("'{mark}' is not a mark"),
        }
    }
}

impl TableCaller {
    fn for_visitor(name: &'static str, browser: Browser, prefix: &str, own_chat: &Value) -> Self {
        Self {
            name,
            browser,
            prefix: prefix.to_owned(),
            fields: json!({}),
            query: String::new(),
            own_chat: own_chat.as_str().unwrap().to_owned(),
        }
    }

    fn for_staff(site: &Website, key: &'static str, own_chat: &Value) -> Self {
        let browser = with_bearer(&site.open_browser(), &format!("mkey.{key}.secret"));
        Self {
            fields: json!({"staff": {}}),
            query: "&staff=true".to_owned(),
            ..Self::for_visitor(key, browser, "", own_chat)
        }
    }

    async fn call_method(
        &self,
        row: &TableRow,
        method: &ApiMethod,
        chat: TargetChat<'_>,
    ) -> CallOutcome {
        // Letters only, so that it is a valid name and no card number.
        let unique: String = new_id()
            .bytes()
            .map(|byte| char::from(b'a' + byte % 26))
            .collect();
        let given = row
            .request
            .replace("CHAT", chat.id)
            .replace("TOPIC", chat.topic)
            .replace("UNIQUE", &unique);
        let mut request: Value = match given.as_str() {
            "" => json!({}),
            given => serde_json::from_str(given).expect(row.call),
        };

        for (field, name, value) in [
            ("chat_id", "chatId", json!(chat.id)),
            ("request_id", "requestId", json!(new_id())),
            ("sender_id", "senderId", json!(unique)),
            ("staff", "staff", self.fields["staff"].clone()),
            (
                "agent_id",
                "agentId",
                self.fields["staff"]["agentId"].clone(),
            ),
            ("epoch", "epoch", self.fields["staff"]["epoch"].clone()),
        ] {
            let is_wanted = method.fields.iter().any(|known| known == field);
            if is_wanted && !value.is_null() && request.get(name).is_none() {
                request[name] = value;
            }
        }

        let path = format!("{}/livechat.v1.{}", self.prefix, row.call);
        let response = self.browser.clone().post(&path, request).await;
        read_outcome(response, method.is_stream).await
    }

    async fn call_route(&self, row: &TableRow, chat: TargetChat<'_>) -> CallOutcome {
        let (verb, route) = row.call.split_once(':').expect("a method or a route");
        // A widget reaches only its files through its own prefix.
        let prefix = if route == ATTACHMENTS_PATH {
            self.prefix.as_str()
        } else {
            ""
        };
        let path = format!(
            "{prefix}{route}?chat_id={}{}&{}",
            chat.id, self.query, row.request
        );

        let mut browser = self.browser.clone();
        let response = match verb {
            "GET" => browser.get(&path).await,
            _ => browser.post(&path, "text").await,
        };
        read_outcome(response, false).await
    }
}

async fn read_outcome(mut response: reqwest::Response, is_stream: bool) -> CallOutcome {
    let is_success = response.status().is_success();
    let mut text = String::new();
    while let Some(chunk) = response.chunk().await.expect("a body") {
        text += &String::from_utf8_lossy(&chunk);
        if is_stream && is_success && text.contains('}') {
            break;
        }
    }
    CallOutcome { is_success, text }
}

/// Returns the lines of a file that are neither empty nor comments.
fn list_lines(file: &'static str) -> impl Iterator<Item = &'static str> {
    file.lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
}

fn parse_table() -> Vec<TableRow> {
    let rows = list_lines(TABLE).map(|line| {
        let words: Vec<_> = line.split_whitespace().collect();
        TableRow {
            call: words[0],
            own: words[1..3].concat(),
            foreign: words[3..5].concat(),
            request: words.get(5).copied().unwrap_or_default(),
        }
    });
    rows.collect()
}

/// Returns the methods of the descriptor set, by `Service/Method`.
fn list_api_methods() -> BTreeMap<String, ApiMethod> {
    let set = prost_types::FileDescriptorSet::decode(meridian_proto::FILE_DESCRIPTOR_SET);
    let mut files = set.expect("descriptors").file;
    files.retain(|file| file.package() == "livechat.v1");

    let mut methods = BTreeMap::new();
    for service in files.iter().flat_map(|file| &file.service) {
        for method in &service.method {
            let input = method.input_type().rsplit('.').next();
            let messages = files.iter().flat_map(|file| &file.message_type);
            let fields = messages
                .filter(|message| Some(message.name()) == input)
                .flat_map(|message| &message.field);
            let described = ApiMethod {
                fields: fields.map(|field| field.name().to_owned()).collect(),
                is_stream: method.server_streaming(),
            };
            methods.insert(format!("{}/{}", service.name(), method.name()), described);
        }
    }
    methods
}

/// Starts a chat in the shop's widget with the topic of own chats, and returns its id.
async fn start_own_chat(browser: &mut Browser) -> Value {
    let request = json!({"requestId": new_id(), "queueId": "q", "topic": OWN_TOPIC});
    browser.call(SHOP, START, request).await["chat"]["chatId"].take()
}

/// Returns the callers in the order of the columns. All but the cookie and the key share one chat.
async fn build_callers(site: &Website, anna: &mut AgentLogin) -> Vec<TableCaller> {
    let claims = json!({"sub": "kim", "email": "kim@example.com"});
    let mut signed = site.sign_in(&site.open_browser(), claims);
    let chat = start_own_chat(&mut signed).await;
    anna.accept_offer(&site.fixture).await;
    let issued = site
        .operate("VisitorService/IssueToken", json!({"chatId": chat}))
        .await;
    let token = with_bearer(&site.open_browser(), issued["token"].as_str().unwrap());
    let (_, link) = site.open_link(&chat, DAY_MS);

    let mut cookie = site.open_browser();
    let cookie_chat = start_own_chat(&mut cookie).await;
    let key = with_bearer(&site.open_browser(), "mkey.visitor.secret");
    let key_chat = site
        .fixture
        .open_chat(json!({"visitorId": "42", "topic": OWN_TOPIC}))
        .await;

    let widget = format!("/{SHOP}/api");
    vec![
        TableCaller::for_visitor("no proof", site.open_browser(), &widget, &chat),
        TableCaller::for_visitor("chat token", token, "", &chat),
        TableCaller::for_visitor("cookie", cookie, &widget, &cookie_chat),
        TableCaller::for_visitor("signed token", signed, &widget, &chat),
        TableCaller::for_visitor("link", link, &widget, &chat),
        TableCaller::for_visitor("website's key", key, "", &json!(key_chat.chat_id())),
        TableCaller::for_staff(site, "wallboard", &chat),
        TableCaller {
            fields: json!({"staff": anna.to_staff()}),
            query: format!("&agent_id=anna&epoch={}", anna.epoch),
            ..TableCaller::for_staff(site, "of-anna", &chat)
        },
        TableCaller::for_staff(site, "auditor", &chat),
        TableCaller::for_staff(site, "sue", &chat),
        TableCaller::for_staff(site, "operator", &chat),
    ]
}

/// Starts another website's chat, in a queue that only `sam` supervises. Returns its id.
async fn start_foreign_chat(site: &Website) -> String {
    let put = json!({"queues": [{"id": "bank", "supervisors": ["sam"]}]});
    site.operate(
        "AdminService/ApplyConfiguration",
        json!({"requestId": "bank", "put": put}),
    )
    .await;
    site.fixture.put_key("bank", AccessRole::Visitor, "").await;

    let request = json!({
        "requestId": new_id(), "queueId": "bank", "visitorId": "42", "topic": FOREIGN_TOPIC,
        "pageUrl": format!("https://bank.example/{FOREIGN_TOPIC}"),
        "contactDetails": {"email": format!("{FOREIGN_TOPIC}@example.com")},
    });
    let bank = site.fixture.json_caller("bank", json!({}));
    let started = bank.call_ok(START, request).await;
    started["chat"]["chatId"].as_str().unwrap().to_owned()
}

#[test]
fn every_method_has_a_row_or_is_an_exception() {
    let rows = parse_table().into_iter().map(|row| row.call);
    let exceptions = list_lines(EXCEPTIONS).flat_map(str::split_whitespace);
    let listed: BTreeSet<_> = rows
        .filter(|call| !call.contains(':'))
        .chain(exceptions)
        .collect();

    let methods = list_api_methods();
    let served: BTreeSet<_> = methods.keys().map(String::as_str).collect();
    let differing: Vec<_> = served.symmetric_difference(&listed).collect();
    assert!(
        differing.is_empty(),
        "update table.txt or table_exceptions.txt: {differing:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn each_proof_and_role_reaches_only_its_own_chats() {
    let store = tempfile::tempdir().unwrap();
    let site = Website::start(&[&format!("--attachments={}", store.path().display())]).await;
    site.fixture
        .put_key("sue", AccessRole::Supervisor, "sue")
        .await;
    let foreign = start_foreign_chat(&site).await;
    let mut anna = site.fixture.log_in("anna").await;
    let callers = build_callers(&site, &mut anna).await;
    let methods = list_api_methods();

    let mut wrong = Vec::new();
    for row in parse_table() {
        for (marks, topic) in [(&row.own, OWN_TOPIC), (&row.foreign, FOREIGN_TOPIC)] {
            assert_eq!(marks.len(), callers.len(), "{}", row.call);
            for (caller, mark) in callers.iter().zip(marks.chars()) {
                let (side, id) = match topic {
                    OWN_TOPIC => ("own", &caller.own_chat),
                    _ => ("foreign", &foreign),
                };
                let chat = TargetChat { id, topic };
                let outcome = match methods.get(row.call) {
                    Some(method) => caller.call_method(&row, method, chat).await,
                    None => caller.call_route(&row, chat).await,
                };

                if !outcome.fits_mark(mark, chat) {
                    wrong.push(format!(
                        "{} by {}, {side} chat: expected '{mark}', got {:.300}",
                        row.call,
                        caller.name,
                        outcome.text.trim()
                    ));
                }
            }
        }
    }

    assert!(
        wrong.is_empty(),
        "{} wrong cells:\n{}",
        wrong.len(),
        wrong.join("\n")
    );
    site.fixture.node.stop().await;
}
