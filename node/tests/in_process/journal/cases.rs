//! A cluster's content, and a case for each way of taking some of it away.

use meridian_core::command::{Command, ConfigChange, StampedCommand};
use meridian_core::model::access::{ApiKey, Secret};
use meridian_core::model::account::{AccountChange, AccountRole};
use meridian_core::model::block::{BlockTarget, NewBlock};
use meridian_core::model::contact::{Adoption, ContactChange};
use meridian_core::model::conversation::*;
use meridian_core::model::email::Envelope;
use meridian_core::model::ignored::IgnoredEmail;
use meridian_core::model::nodes::JoinToken;
use meridian_core::model::redaction::Redaction;
use meridian_core::model::roster::{RosterEntry, RosterKind};
use meridian_core::model::ticket::ErasedTicket;
use meridian_core::model::*;
use meridian_core::state::{Chat, State};
use meridian_engine::convert::archive::erased_ticket_key;
use meridian_engine::convert::history::encode_chat;
use meridian_engine::test_util::{put_queue, start_chat};
use meridian_identity::credentials::visitor_tokens::derive_public_key;
use meridian_time::{Millis, UtcTime};

use super::Restored;

/// The text of the messages that are removed.
pub const WORD: &str = "hunter2-password";

const FAR: UtcTime = UtcTime::from_millis(4_000_000_000_000);
const VISITOR: Participant = Participant {
    person: Person::Visitor,
    epoch: 0,
};

const TICKET: ErasedTicket = ErasedTicket {
    reference_hash: [7; 32],
    revision: 3,
};

type BuildCommand = Box<dyn Fn(&State) -> Command>;

pub struct RestoreCase {
    pub name: &'static str,
    pub commands: Vec<BuildCommand>,
    pub holds: fn(&Restored) -> bool,
    /// True if a restore ends this even without a journal.
    pub is_always_ended: bool,
}

fn case(name: &'static str, commands: Vec<Command>, holds: fn(&Restored) -> bool) -> RestoreCase {
    let commands = commands.into_iter();
    RestoreCase {
        name,
        commands: commands
            .map(|command| Box::new(move |_: &State| command.clone()) as BuildCommand)
            .collect(),
        holds,
        is_always_ended: false,
    }
}

/// Returns a case whose command depends on the state.
fn live_case(
    name: &'static str,
    build: fn(&State) -> Command,
    holds: fn(&Restored) -> bool,
) -> RestoreCase {
    RestoreCase {
        commands: vec![Box::new(build)],
        ..case(name, Vec::new(), holds)
    }
}

pub fn put_agent(id: &str, queues: &[&str]) -> ConfigChange {
    ConfigChange::PutAgent(Agent {
        id: id.into(),
        name: id.into(),
        region: "eu".into(),
        languages: vec![LanguageLevel {
            language: "en".into(),
            level: Level::Native,
        }],
        queues: queues.iter().map(|queue| (*queue).into()).collect(),
        ..Agent::default()
    })
}

fn put_supervisors(queue: &str, name: &str) -> ConfigChange {
    ConfigChange::PutQueue(Queue {
        id: queue.into(),
        max_wait_ms: Millis::DAY,
        supervisors: vec![name.to_owned()],
        ..Queue::default()
    })
}

fn put_team(queues: &[&str]) -> ConfigChange {
    ConfigChange::PutRoster(RosterEntry::Team(Box::new(Team {
        id: "team".into(),
        queues: queues.iter().map(|queue| (*queue).into()).collect(),
        ..Team::default()
    })))
}

fn put_workspace(origin: &str, hooks: &[(&str, &str)]) -> ConfigChange {
    let hooks = hooks.iter().map(|(id, queue)| Hook {
        id: (*id).into(),
        url: "https://crm.example/".into(),
        signing_secrets: vec!["crm".into()],
        queues: vec![(*queue).into()],
        ..Hook::default()
    });
    ConfigChange::PutWorkspace(Workspace {
        name: "Acme".into(),
        widgets: vec![Widget {
            id: "shop".into(),
            title: "Shop".into(),
            origins: vec![origin.to_owned()],
            queues: vec!["q".into()],
            ..Widget::default()
        }],
        hooks: hooks.collect(),
        ..Workspace::default()
    })
}

fn configure(change: ConfigChange) -> Command {
    Command::Configure(vec![change])
}

fn link_account(name: &str, role: AccountRole, email: &str) -> Command {
    Command::ChangeAccount {
        name: name.into(),
        change: AccountChange::CreateLink {
            role: Some(role),
            email: Some(email.into()),
            by_operator: true,
        },
    }
}

/// Starts a chat of a browser, which has the same name.
fn start_browser_chat(id: &str) -> Command {
    let Command::StartChat(mut new) = start_chat(id) else {
        unreachable!("a start");
    };
    new.visitor = Some(format!("browser/shop:{id}").into());
    new.details.email = format!("{id}@example.com");
    if id == "removal" {
        new.topic = WORD.into();
    }
    Command::StartChat(new)
}

fn block(chat: &str) -> Command {
    Command::BlockVisitor(Box::new(NewBlock {
        chat: chat.into(),
        queue: "q".into(),
        target: BlockTarget {
            visitor: Some(format!("browser/shop:{chat}").into()),
            ..BlockTarget::default()
        },
        duration_ms: Millis::from_days(30),
        reason: "rude".into(),
        ..NewBlock::default()
    }))
}

fn invite_node(node: u64, secret: u8) -> Command {
    let join_token = JoinToken {
        secret: [secret; 32],
        until: FAR,
        replaces: None,
        by: Default::default(),
        at: UtcTime::EPOCH,
    };
    Command::CreateJoinToken { node, join_token }
}

fn sign_tokens(secret: u8, replace: bool) -> Command {
    let secret = Secret([secret; 32]);
    Command::SignTokens { secret, replace }
}

fn build_email(text: &str, quote: &str, copies: &[&str]) -> MessageContent {
    MessageContent {
        text: text.into(),
        quoted_text: quote.into(),
        envelope: Some(Box::new(Envelope {
            copies: copies.iter().map(|copy| (*copy).to_owned()).collect(),
            ..Envelope::default()
        })),
        ..MessageContent::default()
    }
}

fn build_entry(number: u32, content: Option<MessageContent>) -> ConversationEntry {
    ConversationEntry {
        number,
        kind: EntryKind::Message,
        author: Some(Author {
            person: Person::Visitor,
            name: String::new(),
            bot: false,
        }),
        content,
        ..ConversationEntry::default()
    }
}

/// Writes the record of a closed chat that has left the state.
fn rewrite_evicted(is_signed_out: bool) -> Command {
    let mut state = State::default();
    for (index, command) in (1..).zip([put_queue("q"), start_browser_chat("evicted")]) {
        let stamped = StampedCommand::new(index, FAR, "test", command);
        state.apply(&stamped).result.unwrap();
    }

    let mut chat = Chat::clone(&state.chats()[&"evicted".into()]);
    chat.phase = Phase::Closed(ChatOutcome::Dismissed);
    chat.closed = Some(FAR);
    chat.visit.signed_out = is_signed_out;
    Command::RewriteClosedChat {
        chat: chat.id.clone(),
        queue: chat.queue.clone(),
        record: encode_chat(&chat).1,
        ticket: None,
    }
}

pub fn list_setup() -> Vec<Command> {
    let mut commands = vec![
        sign_tokens(1, false),
        put_queue("q"),
        Command::Configure(vec![
            ConfigChange::PutRegion(Region {
                id: "eu".into(),
                time_zone: "UTC".into(),
                schedule: "never".into(),
                ..Region::default()
            }),
            ConfigChange::PutSchedule(Schedule {
                id: "never".into(),
                spans: Vec::new(),
                horizon: FAR,
                zone_data: "2026f".into(),
                source: Vec::new(),
                offer_cutoff_ms: Millis::ZERO,
                handover_ms: None,
                requeue_on_timeout: false,
            }),
            put_supervisors("vip", "ana"),
            put_supervisors("gone", "ana"),
            put_supervisors("back", "ana"),
            put_team(&["q", "vip"]),
            put_workspace("https://old.example", &[("crm", "q"), ("moved", "q")]),
        ]),
        configure(ConfigChange::RemoveQueue("back".into())),
    ];
    for id in ["removed", "again", "narrowed", "moved"] {
        commands.push(configure(put_agent(id, &["q", "vip"])));
        commands.push(link_account(id, AccountRole::Agent, "staff@example.com"));
    }
    for name in ["ana", "demoted", "moved"] {
        commands.push(link_account(
            name,
            AccountRole::Supervisor,
            "old@example.com",
        ));
    }
    for id in [
        "removal", "redacted", "browser", "adopted", "address", "blocked", "forgiven", "erased",
    ] {
        commands.push(start_browser_chat(id));
    }

    commands.extend([
        configure(put_agent("demoted", &["q"])),
        configure(ConfigChange::PutRoster(RosterEntry::Absence(Absence {
            id: "leave".into(),
            agent: "removed".into(),
            starts_at: FAR,
            ends_at: FAR + Millis::DAY,
            ..Absence::default()
        }))),
        // This agent holds an offer in the backup.
        Command::OpenSession {
            agent: "removed".into(),
            node: 1,
            resume: None,
            grace_ms: Millis::MINUTE,
            available: true,
            pulls_mail: false,
            scope: None,
        },
        Command::SendMessages(MessageBatch {
            chat: "redacted".into(),
            by: VISITOR,
            list: EntryList::Public,
            sender: "mail".into(),
            first_sequence: 1,
            messages: vec![
                build_email(WORD, "", &[]),
                build_email("KeptText", WORD, &["eve@example.com", "kept@example.com"]),
            ],
            by_email: true,
            page_url: String::new(),
            guessed_topic: None,
            last_seen: None,
        }),
        Command::PutApiKey(ApiKey {
            id: "key".into(),
            role: "auditor".into(),
            subject: None,
            queues: Vec::new(),
            namespace: None,
            secret: [1; 32],
            until: FAR,
            by: Default::default(),
            at: UtcTime::EPOCH,
        }),
        Command::SetIgnoredEmail {
            id: "spam".into(),
            email: Some(Box::new(IgnoredEmail {
                at: FAR,
                from: "spam@example.com".into(),
                reason: "spam".into(),
                ..IgnoredEmail::default()
            })),
        },
        rewrite_evicted(false),
        block("forgiven"),
        invite_node(7, 1),
        invite_node(8, 1),
    ]);
    commands
}

fn list_queues(restored: &Restored, agent: &str) -> Option<Vec<String>> {
    let queues = &restored.state.agents().get(&agent.into())?.config.queues;
    Some(queues.iter().map(|q| q.queue.to_string()).collect())
}

fn list_supervisors(restored: &Restored, queue: &str) -> Vec<String> {
    let mut queues = restored.state.queues_ever();
    let queue = queues.find(|other| other.id.as_str() == queue).unwrap();
    queue.supervisors.clone()
}

fn find_role(restored: &Restored, name: &str) -> Option<AccountRole> {
    restored.state.accounts().get(name)?.role
}

fn list_staff_cases() -> Vec<RestoreCase> {
    use ConfigChange::{RemoveAgent, RemoveQueue, RemoveRoster};

    vec![
        case(
            "a removed agent",
            vec![
                Command::SignOffAgent {
                    agent: "removed".into(),
                },
                configure(RemoveRoster(RosterKind::Absence.key("leave"))),
                configure(RemoveAgent("removed".into())),
            ],
            |r| list_queues(r, "removed").is_none() && find_role(r, "removed").is_none(),
        ),
        case(
            "an agent who was added again",
            vec![
                configure(RemoveAgent("again".into())),
                configure(put_agent("again", &["q"])),
            ],
            |r| list_queues(r, "again").unwrap() == ["q"] && find_role(r, "again").is_none(),
        ),
        case(
            "an agent who left a queue, and joined a new one",
            vec![
                put_queue("new"),
                configure(put_agent("narrowed", &["new", "q"])),
            ],
            |r| list_queues(r, "narrowed").unwrap() == ["q"],
        ),
        case(
            "an agent who serves only a new queue",
            vec![configure(put_agent("moved", &["new"]))],
            |r| list_queues(r, "moved").is_none(),
        ),
        case(
            "a team that left a queue",
            vec![configure(put_team(&["q"]))],
            |r| r.state.roster().teams()["team"].queues == ["q".into()],
        ),
        case(
            "a swapped supervisor",
            vec![
                configure(put_supervisors("vip", "maria")),
                link_account("maria", AccountRole::Supervisor, "maria@example.com"),
            ],
            |r| list_supervisors(r, "vip") == ["maria"] && find_role(r, "maria").is_some(),
        ),
        case(
            "the last supervisor of a removed queue, which itself comes back",
            vec![
                configure(put_supervisors("gone", "maria")),
                configure(RemoveQueue("gone".into())),
            ],
            |r| {
                let is_back = r.state.queues().contains_key(&"gone".into());
                is_back && list_supervisors(r, "gone") == ["maria"]
            },
        ),
        case(
            "the supervisor of a queue that was added again",
            vec![
                configure(put_supervisors("back", "ana")),
                configure(put_supervisors("back", "maria")),
            ],
            |r| list_supervisors(r, "back") == ["maria"],
        ),
        case(
            "a widget's website, a removed hook, and a hook of only a new queue",
            vec![configure(put_workspace(
                "https://new.example",
                &[("moved", "new")],
            ))],
            |r| {
                let Workspace { widgets, hooks, .. } = r.state.workspace();
                let widget = &widgets[0];
                hooks.is_empty()
                    && widget.origins == ["https://new.example"]
                    && widget.title == "Shop"
            },
        ),
        case(
            "a deleted account",
            vec![Command::ChangeAccount {
                name: "ana".into(),
                change: AccountChange::Delete,
            }],
            |r| find_role(r, "ana").is_none() && r.state.accounts()["ana"].email.is_none(),
        ),
        case(
            "a lower role and another address",
            vec![link_account(
                "demoted",
                AccountRole::Agent,
                "other@example.com",
            )],
            |r| {
                let email = r.state.accounts()["demoted"].email.as_deref();
                find_role(r, "demoted") == Some(AccountRole::Agent)
                    && email == Some("other@example.com")
            },
        ),
    ]
}

fn list_credential_cases() -> Vec<RestoreCase> {
    vec![
        case(
            "a deleted key",
            vec![Command::RemoveApiKey { id: "key".into() }],
            |r| r.state.keyring().api_keys().is_empty(),
        ),
        case(
            "revoked certificates",
            vec![Command::RevokeCertificates {
                name: "ben".into(),
                before: FAR,
            }],
            |r| r.state.keyring().revoked_certificates().contains_key("ben"),
        ),
        case(
            "revoked sessions, which must not cover those of the new cluster",
            vec![Command::RevokeSessions {
                name: "omar".into(),
                session: None,
            }],
            |r| {
                let revoked = r.state.keyring().revoked_sessions().get("omar");
                let next = r.state.meta().index + 1;
                revoked.is_some_and(|all| all.before > UtcTime::EPOCH && !all.covers("new", next))
            },
        ),
        case("revoked tokens", vec![sign_tokens(2, true)], |r| {
            let keys = r.state.keyring().restored_keys();
            keys.iter().eq(&derive_public_key(Secret([2; 32])))
        }),
        RestoreCase {
            is_always_ended: true,
            ..case(
                "a replaced and a deleted join token",
                vec![
                    invite_node(7, 2),
                    Command::DeleteJoinToken {
                        node: 8,
                        why: "leaked".into(),
                    },
                ],
                |r| r.state.meta().join_tokens.is_empty(),
            )
        },
    ]
}

fn list_visitor_cases() -> Vec<RestoreCase> {
    vec![
        case("a block", vec![block("blocked")], |r| {
            r.state.blocks().contains_key(&"blocked".into()) && r.chat("blocked").is_closed()
        }),
        case(
            "a block of a visitor who came after the backup",
            vec![start_browser_chat("late"), block("late")],
            |r| r.state.blocks().contains_key(&"late".into()),
        ),
        case(
            "the end of a block",
            vec![Command::UnblockVisitor {
                chat: "forgiven".into(),
            }],
            |r| !r.state.blocks().contains_key(&"forgiven".into()),
        ),
        case(
            "a browser's sign-out",
            vec![Command::RevokeBrowser {
                browser: "browser/shop:browser".into(),
            }],
            |r| r.chat("browser").visit.signed_out,
        ),
        case(
            "a sign-out that reaches an old chat",
            vec![rewrite_evicted(true)],
            |r| r.chat("evicted").visit.signed_out,
        ),
        case(
            "a chat that a browser gave to a contact",
            vec![Command::AdoptChat(Box::new(Adoption {
                chat: "adopted".into(),
                browser: "browser/shop:adopted".into(),
                visitor: "shop:alice".into(),
                ..Adoption::default()
            }))],
            |r| r.chat("adopted").visit.signed_out,
        ),
        case(
            "a replaced address",
            vec![Command::UpdateContact {
                chat: "address".into(),
                change: Box::new(ContactChange {
                    email: Some("new@example.com".into()),
                    ..ContactChange::default()
                }),
                all_chats: false,
            }],
            |r| r.chat("address").details.email.is_empty(),
        ),
        case(
            "a removed first message",
            vec![Command::RemoveMessage {
                by: VISITOR,
                row: Box::new(EntryRow {
                    chat: "removal".into(),
                    list: EntryList::Public,
                    entry: build_entry(1, None),
                }),
                clears_topic: true,
            }],
            |r| r.chat("removal").topic.is_empty() && !r.has_text(WORD),
        ),
        live_case(
            "a person's emails in the chat of another",
            |state| {
                let conversation = &state.chats()[&"redacted".into()].conversation;
                let kept = build_email("KeptText", "", &["kept@example.com"]);
                Command::RedactChat(Box::new(Redaction {
                    chat: "redacted".into(),
                    queue: "q".into(),
                    checksum: conversation.checksum,
                    entries: vec![build_entry(1, None), build_entry(2, Some(kept))],
                    clears_topic: true,
                    ..Redaction::default()
                }))
            },
            |r| !r.has_text("eve@example.com") && !r.has_text(WORD),
        ),
        case(
            "an erased line of ignored email",
            vec![Command::SetIgnoredEmail {
                id: "spam".into(),
                email: None,
            }],
            |r| r.state.ignored_emails().is_empty(),
        ),
        case(
            "an erased chat, and the revision of an erased ticket",
            vec![Command::EraseChats {
                chats: vec!["erased".into()],
                visitors: Vec::new(),
                tickets: vec![TICKET],
            }],
            |r| {
                !r.has_text("erased@example.com")
                    && r.history.contains_key(&erased_ticket_key(&TICKET))
            },
        ),
    ]
}

pub fn list_cases() -> Vec<RestoreCase> {
    let lists = [list_staff_cases, list_credential_cases, list_visitor_cases];
    lists.into_iter().flat_map(|list| list()).collect()
}
