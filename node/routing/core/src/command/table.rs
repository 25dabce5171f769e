//! The table of commands, which says how a node treats each one besides executing it.
//!
//! Each row answers seven questions with `yes` or `-`:
//! - `audit`: does the audit log record it? It must if the command uses the authority of an
//!   operator or a supervisor. Chat timelines cover the routine of agents, visitors and nodes.
//!   Every command of a team's backend is recorded, whatever its row says.
//! - `mask`: does it carry text that people type, which may hold a card number?
//! - `limit`: can a visitor repeat it to change a chat again and again? Messages and new chats have
//!   their own limits.
//! - `store`: can a visitor store text with it?
//! - `start`: can it start a chat, so that a late copy could bring an erased one back?
//! - `wake`: does it end a credential, or resume deliveries?
//! - `end`: does it end access, erase data or remove a message? A restore must not undo that, so
//!   the command leaves a row in the journal. Retention and other deletions do not count.
//!
//! Each `yes`, except that of `start`, has its value on a line below the row. The value is an
//! `Option` if the answer depends on the command's fields. [`super::columns`] turns each column
//! into a method, so a missing row, answer or value does not compile.

use super::columns::{Ending, StoredText, Wake, define_columns, read_cell};
use super::describe::*;
use super::free_text::FreeText;
use super::version::ConfigVersion;
use super::{Command, count_requested_changes};
use crate::ids::{ChatId, OrEmpty};

define_columns! {
    // An audit text may use the version of the configuration that its command has made.
    let version;

    // Visitors                                              audit mask  limit store start wake end
    Command::StartChat(new)                                 [-     yes   -     yes   yes   -    -  ]
        mask: new.list_free_text();
        store: StoredText::NewChat(new);
    Command::PutTicket(new)                                 [-     yes   -     yes   yes   -    -  ]
        mask: new.list_free_text();
        store: StoredText::NewChat(new);
    Command::LeaveChat { .. }                               [-     -     -     -     -     -    -  ]
    Command::VisitorSeen { .. }                             [-     -     -     -     -     -    -  ]
    Command::VisitorGone { .. }                             [-     -     -     -     -     -    -  ]
    Command::ChooseLanguage { chat, .. }                    [-     -     yes   -     -     -    -  ]
        limit: chat;
    Command::RequestCallBack { chat, .. }                   [-     -     yes   -     -     -    -  ]
        limit: chat;
    Command::RecordFeedback(new)                            [yes   yes   yes   yes   -     -    -  ]
        audit: describe_feedback(new);
        mask: FreeText::in_chat(&new.chat, new.feedback.texts_mut());
        limit: &new.chat;
        store: StoredText::Change(&new.chat);

    // Contacts                                              audit mask  limit store start wake end
    // The website's claims are neither the visitor's choice nor their text.
    Command::UpdateContact { chat, change, .. }             [-     yes   yes   yes   -     -    yes]
        mask: change.list_free_text(chat);
        limit: change.claims_digest.is_none().then_some(chat);
        store: change.claims_digest.is_none().then_some(StoredText::Change(chat));
        end: change.email.is_some().then_some(Ending::ChatAccess);
    Command::AdoptChat(adoption)                            [-     yes   -     -     -     -    yes]
        mask: adoption.list_free_text();
        end: Ending::ChatAccess;
    Command::RevokeBrowser { .. }                           [-     -     -     -     -     -    yes]
        end: Ending::ChatAccess;
    Command::SendVerificationCode { .. }                    [-     -     -     -     -     -    -  ]
    Command::VerifyEmail { .. }                             [-     -     -     -     -     -    -  ]

    // Messages                                              audit mask  limit store start wake end
    Command::SendMessages(batch)                            [-     yes   -     yes   -     -    -  ]
        mask: batch.list_free_text();
        store: (!batch.by.person.is_staff()).then_some(StoredText::Messages(batch));
    Command::ReceiveMessage(received)                       [-     yes   -     yes   yes   -    -  ]
        mask: received.list_free_text();
        store: StoredText::Received(&received.new);
    Command::FollowUpChat(follow_up)                        [yes   yes   -     -     yes   -    -  ]
        audit: format!("followed up chat '{}'", follow_up.new.visit.previous_chat.or_empty());
        mask: follow_up.list_free_text();
    Command::RecordTranslations(batch)                      [-     yes   -     -     -     -    -  ]
        mask: batch.list_free_text();
    Command::RemoveMessage { by, row, clears_topic }        [yes   -     -     -     -     -    yes]
        audit: describe_removal(by, row);
        end: Ending::Message { row, clears_topic: *clears_topic };
    Command::MarkRead(_)                                    [-     -     -     -     -     -    -  ]

    // Agents' sessions                                      audit mask  limit store start wake end
    Command::OpenSession { .. }                             [-     -     -     -     -     -    -  ]
    Command::LoseSession { .. }                             [-     -     -     -     -     -    -  ]
    Command::CloseSession { .. }                            [-     -     -     -     -     -    -  ]
    Command::OpenTeamSession { .. }                         [-     -     -     -     -     -    -  ]
    Command::LoseTeamSession { .. }                         [-     -     -     -     -     -    -  ]
    Command::SetTeamPresence { .. }                         [-     -     -     -     -     -    -  ]
    Command::ExtendShift { .. }                             [-     -     -     -     -     -    -  ]
    Command::SetPresence { .. }                             [-     -     -     -     -     -    -  ]

    // Agents' chats                                         audit mask  limit store start wake end
    Command::AcceptOffer { .. }                             [-     -     -     -     -     -    -  ]
    Command::DeclineOffer { chat, reason, .. }              [-     yes   -     -     -     -    -  ]
        mask: FreeText::in_chat(chat, vec![reason]);
    Command::TakeChat { resume_only: true, .. }             [-     -     -     -     -     -    -  ]
    Command::TakeChat { resume_only: false, chat, .. }      [yes   -     -     -     -     -    -  ]
        audit: format!("took chat '{chat}'");
    Command::SetPending { .. }                              [-     -     -     -     -     -    -  ]
    Command::TakeNextMail { .. }                            [-     -     -     -     -     -    -  ]
    Command::DecideHandover { chat, summary, draft, .. }    [-     yes   -     -     -     -    -  ]
        mask: FreeText::in_chat(chat, vec![summary, draft]);
    Command::MarkTyping { .. }                              [-     -     -     -     -     -    -  ]
    Command::PostponeHandover { .. }                        [-     -     -     -     -     -    -  ]
    Command::EndChat { .. }                                 [-     -     -     -     -     -    -  ]
    Command::DismissChat { .. }                             [-     -     -     -     -     -    -  ]
    Command::FinishWrapUp { .. }                            [-     -     -     -     -     -    -  ]
    Command::CorrectLanguage { .. }                         [-     -     -     -     -     -    -  ]
    Command::SetTags { chat, tags, .. }                     [-     yes   -     -     -     -    -  ]
        mask: FreeText::in_chat(chat, tags.iter_mut().collect());
    Command::TransferChat { chat, note, .. }                [-     yes   -     -     -     -    -  ]
        mask: FreeText::in_chat(chat, vec![note]);
    Command::RequestAssist { chat, note, .. }               [-     yes   -     -     -     -    -  ]
        mask: FreeText::in_chat(chat, vec![note]);
    Command::Escalate { chat, escalation, .. }              [-     yes   -     -     -     -    -  ]
        mask: FreeText::in_chat(chat, vec![&mut escalation.note, &mut escalation.reference]);
    Command::ResolveEscalation { agent, chat, outcome }     [yes   yes   -     -     -     -    -  ]
        audit: agent.is_none().then(|| format!("resolved the escalation of chat '{chat}'"));
        mask: FreeText::in_chat(chat, vec![outcome]);

    // Bots                                                  audit mask  limit store start wake end
    Command::AnswerTurn(answer)                             [-     yes   -     -     -     -    -  ]
        mask: answer.list_free_text();
    Command::FailTurn { chat, reason, .. }                  [-     yes   -     -     -     -    -  ]
        mask: FreeText::in_chat(chat, vec![reason]);
    Command::RequestPerson { .. }                           [-     -     -     -     -     -    -  ]
    Command::RestoreBot { .. }                              [-     -     -     -     -     -    -  ]

    // Supervisors                                           audit mask  limit store start wake end
    Command::Supervise { chat, mode: Some(how) }            [yes   -     -     -     -     -    -  ]
        audit: format!("took part in chat '{chat}': {how:?}");
    Command::Supervise { chat, mode: None }                 [yes   -     -     -     -     -    -  ]
        audit: format!("left chat '{chat}'");
    Command::MoveChat { chat, to, note }                    [yes   yes   -     -     -     -    -  ]
        audit: format!("moved chat '{chat}' to {to}");
        mask: FreeText::in_chat(chat, vec![note]);
    Command::CloseChat { chat, reason, .. }                 [yes   yes   -     -     -     -    -  ]
        audit: format!("closed chat '{chat}'");
        mask: FreeText::in_chat(chat, vec![reason]);
    Command::SignOffAgent { agent }                         [yes   -     -     -     -     -    -  ]
        audit: format!("signed agent '{agent}' off");
    Command::BlockVisitor(new)                              [yes   yes   -     -     -     -    yes]
        audit: describe_block(new);
        mask: FreeText::in_workspace(vec![&mut new.reason]);
        end: Ending::Access;
    Command::UnblockVisitor { chat }                        [yes   -     -     -     -     -    yes]
        audit: format!("unblocked the visitor of chat '{chat}'");
        end: Ending::Access;
    Command::EmergencyClose { target, until, why }          [yes   yes   -     -     -     -    -  ]
        audit: describe_emergency_close(target, *until, why);
        mask: FreeText::in_workspace(vec![why]);

    // Deliveries                                            audit mask  limit store start wake end
    Command::EmailTranscript { .. }                         [-     -     -     -     -     -    -  ]
    Command::ClaimDeliveries(_)                             [-     -     -     -     -     -    -  ]
    Command::ReportAttempts(_)                              [-     -     -     -     -     -    -  ]
    Command::RecordChannelReceipt(_)                        [-     -     -     -     -     -    -  ]
    Command::BounceEmail { .. }                             [-     -     -     -     -     -    -  ]
    Command::ReturnAnswer(_)                                [-     -     -     -     yes   -    -  ]
    Command::DiscardHeldEmails { ids }                      [yes   -     -     -     -     -    -  ]
        audit: format!("discarded {} of the emails held as spam", ids.len());
    Command::SetIgnoredEmail { id, email: None }            [-     -     -     -     -     -    yes]
        end: Ending::IgnoredEmail(id);
    Command::SetIgnoredEmail { email: Some(email), .. }     [-     yes   -     -     -     -    -  ]
        mask: email.list_free_text();
    Command::ClaimHook { .. }                               [-     -     -     -     -     -    -  ]
    Command::ReportHookRound(_)                             [-     -     -     -     -     -    -  ]
    Command::ReplayHook { hook, from: None }                [yes   -     -     -     -     -    -  ]
        audit: format!("replayed the skipped events of hook {hook}");
    Command::ReplayHook { hook, from: Some(from) }          [yes   -     -     -     -     -    -  ]
        audit: format!("replayed hook {hook} from event {from}");
    Command::PauseDeliveries { paused }                     [yes   -     -     -     -     yes  -  ]
        audit: String::from(if *paused { "paused deliveries" } else { "resumed deliveries" });
        wake: Wake::Outbox;

    // Settings and records                                  audit mask  limit store start wake end
    // Masked settings would differ from their file.
    Command::Configure(changes)                             [yes   -     -     -     -     -    yes]
        audit: version.map(describe_version);
        end: (count_requested_changes(changes) > 0).then_some(Ending::Access);
    Command::EraseChats { chats, .. }                       [yes   -     -     -     -     -    yes]
        audit: describe_erasure(chats);
        end: Ending::Access;
    Command::RedactChat(redaction)                          [-     -     -     -     -     -    yes]
        end: Ending::Redaction(redaction);
    Command::RewriteClosedChat { .. }                       [-     -     -     -     -     -    yes]
        end: Ending::ChatAccess;
    Command::ArchiveChats { .. }                            [-     -     -     -     -     -    -  ]
    Command::CountInvitations(_)                            [-     -     -     -     -     -    -  ]
    Command::MarkExample { until }                          [yes   -     -     -     -     -    -  ]
        audit: format!("generated example chats until {until}");
    Command::Record { what }                                [yes   -     -     -     -     -    -  ]
        audit: what.clone();

    // Credentials                                           audit mask  limit store start wake end
    Command::PutApiKey(key)                                 [yes   -     -     -     -     yes  -  ]
        audit: describe_api_key(key);
        wake: Wake::Credentials;
    Command::RemoveApiKey { id }                            [yes   -     -     -     -     yes  yes]
        audit: format!("deleted API key '{id}'");
        wake: Wake::Credentials;
        end: Ending::Access;
    Command::RevokeCertificates { name, .. }                [yes   -     -     -     -     yes  yes]
        audit: format!("revoked the certificates and sessions of '{name}'");
        wake: Wake::Credentials;
        end: Ending::Access;
    Command::SignTokens { replace, .. }                     [yes   -     -     -     -     yes  yes]
        audit: replace.then(|| "ended all tokens of visitors".to_owned());
        wake: Wake::Credentials;
        end: replace.then_some(Ending::Access);
    Command::RevokeSessions { name, session }               [yes   -     -     -     -     yes  yes]
        audit: session.is_none().then(|| format!("revoked all sessions for '{name}'"));
        wake: if session.is_some() { Wake::Sessions(name) } else { Wake::Credentials };
        end: Ending::Access;
    Command::ChangeAccount { name, change }                 [yes   -     -     -     -     yes  yes]
        audit: change.describe(name);
        wake: change.find_streams_to_wake(name);
        end: change.can_end_access().then_some(Ending::Access);

    // The cluster                                           audit mask  limit store start wake end
    Command::Tick { .. }                                    [-     -     -     -     -     -    -  ]
    Command::EndOutage { .. }                               [-     -     -     -     -     -    -  ]
    Command::ReportLag { .. }                               [-     -     -     -     -     -    -  ]
    Command::NodeLost { .. }                                [-     -     -     -     -     -    -  ]
    Command::SetNodeUrl { .. }                              [-     -     -     -     -     -    -  ]
    Command::SetEmailNode { .. }                            [-     -     -     -     -     -    -  ]
    Command::PinLeader { region: Some(region) }             [yes   -     -     -     -     -    -  ]
        audit: format!("pinned leadership to region '{region}'");
    Command::PinLeader { region: None }                     [yes   -     -     -     -     -    -  ]
        audit: "unpinned leadership".to_owned();
    Command::DrainNodes { nodes, within_ms: Some(_) }       [yes   -     -     -     -     -    -  ]
        audit: format!("drained {}", describe_nodes(nodes));
    Command::DrainNodes { nodes, within_ms: None }          [yes   -     -     -     -     -    -  ]
        audit: format!("ended the drain of {}", describe_nodes(nodes));
    Command::CreateJoinToken { node, join_token }           [yes   -     -     -     -     -    yes]
        audit: describe_join(*node, join_token);
        end: Ending::Access;
    Command::DeleteJoinToken { node, why }                  [yes   yes   -     -     -     -    yes]
        audit: format!("deleted the join token of node {node}: {why}");
        mask: FreeText::in_workspace(vec![why]);
        end: Ending::Access;
    Command::SetTime { to }                                 [yes   -     -     -     -     -    -  ]
        audit: format!("set the cluster's time to {to}");
}
