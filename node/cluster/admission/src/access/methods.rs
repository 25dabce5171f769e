//! The table of roles that may call each method. docs/operate/security.md shows it.

use std::collections::HashMap;

use meridian_identity::credentials::AccessRole;
use meridian_identity::credentials::AccessRole::*;
use meridian_rpc::protocol::{
    ATTACHMENTS_PATH, CHANNELS_PATH, DOWNLOAD_PATH, EMAIL_PATH, SURVEY_PATH, TRANSCRIPT_PATH,
};

/// The methods of a service, each with its allowed roles. Operators may call every method.
type Methods = &'static [(&'static str, &'static [AccessRole])];

const READERS: &[AccessRole] = &[Supervisor, Auditor];
const SUPERVISORS: &[AccessRole] = &[Supervisor];
const AUDITORS: &[AccessRole] = &[Auditor];
const VISITORS: &[AccessRole] = &[Visitor];
const AGENTS: &[AccessRole] = &[Agent, Supervisor];
const PARTICIPANTS: &[AccessRole] = &[Visitor, Agent, Supervisor];
const STAFF_AND_WALLBOARDS: &[AccessRole] = &[Wallboard, Agent, Auditor, Supervisor];
const DESK_USERS: &[AccessRole] = &[Agent, Auditor, Supervisor];
const JOINING_NODES: &[AccessRole] = &[Node];
const OPERATORS_ONLY: &[AccessRole] = &[];

const SERVICES: &[(&str, Methods)] = &[
    (
        "livechat.v1.VisitorService",
        &[
            ("EstimateWait", VISITORS),
            ("StartChat", VISITORS),
            ("WatchChat", VISITORS),
            ("ChooseLanguage", VISITORS),
            ("RequestCallBack", VISITORS),
            ("LeaveChat", VISITORS),
            ("RateChat", VISITORS),
            ("SendVerificationCode", VISITORS),
            ("VerifyEmail", VISITORS),
            ("IssueToken", VISITORS),
            ("SetContactDetails", VISITORS),
        ],
    ),
    ("livechat.v1.TicketService", &[("PutTicket", VISITORS)]),
    (
        "livechat.v1.ConversationService",
        &[
            ("SendMessages", PARTICIPANTS),
            ("FollowUpChat", AGENTS),
            ("WatchConversation", VISITORS),
            ("WatchStaffConversations", AGENTS),
            ("ListMessages", PARTICIPANTS),
            ("ListNotes", AGENTS),
            ("RemoveMessage", PARTICIPANTS),
            ("MarkRead", PARTICIPANTS),
            ("SetTyping", PARTICIPANTS),
        ],
    ),
    // Team leads take chats too, but only under their own name.
    (
        "livechat.v1.AgentService",
        &[
            ("Work", AGENTS),
            ("Subscribe", AGENTS),
            ("PerformAction", AGENTS),
        ],
    ),
    (
        "livechat.v1.TeamService",
        &[("SubscribeTeam", &[Agent]), ("PerformTeamAction", &[Agent])],
    ),
    (
        "livechat.v1.BotService",
        &[("AnswerTurn", AGENTS), ("RequestPerson", VISITORS)],
    ),
    (
        "livechat.v1.FileService",
        &[
            ("GetFileOptions", PARTICIPANTS),
            ("GetTranscript", AGENTS),
            ("CreateTranscriptLink", PARTICIPANTS),
            ("EmailTranscript", PARTICIPANTS),
        ],
    ),
    (
        "livechat.v1.EmailService",
        &[
            ("ReceiveEmail", VISITORS),
            ("ListIgnoredEmails", SUPERVISORS),
            ("ListHeldEmails", AGENTS),
            ("ReleaseHeldEmail", AGENTS),
            ("DiscardHeldEmails", AGENTS),
        ],
    ),
    ("livechat.v1.EventService", &[("ListEvents", READERS)]),
    ("livechat.v1.HistoryService", &[("SearchChats", AGENTS)]),
    (
        "livechat.v1.InboxService",
        &[
            ("WatchInbox", AGENTS),
            ("WatchNow", SUPERVISORS),
            ("GetHandoverPlan", AGENTS),
        ],
    ),
    (
        "livechat.v1.ContactService",
        &[
            ("GetContact", AGENTS),
            ("UpdateContact", AGENTS),
            ("BlockVisitor", AGENTS),
            ("UnblockVisitor", AGENTS),
            ("ListBlocks", AGENTS),
        ],
    ),
    (
        "livechat.v1.SupervisorService",
        &[
            ("ListAgents", READERS),
            ("GetAgent", READERS),
            // An agent may hold chats of queues that a supervisor does not supervise.
            ("SignOffAgent", OPERATORS_ONLY),
            ("ListQueues", READERS),
            ("ListChats", READERS),
            ("GetChat", READERS),
            ("WatchChat", READERS),
            ("ExplainChat", READERS),
            ("WatchAgents", READERS),
            ("WatchQueues", READERS),
            ("SuperviseChat", SUPERVISORS),
            ("MoveChat", SUPERVISORS),
            ("CloseChat", SUPERVISORS),
            ("ResolveEscalation", SUPERVISORS),
        ],
    ),
    (
        "livechat.v1.ReportService",
        &[
            ("GetReport", READERS),
            ("GetDemand", READERS),
            ("ExportReport", READERS),
            ("GetTodayTotals", STAFF_AND_WALLBOARDS),
        ],
    ),
    (
        "livechat.v1.InvitationService",
        &[("GetInvitationReport", READERS)],
    ),
    (
        "livechat.v1.RosterService",
        &[
            ("GetRoster", SUPERVISORS),
            ("EditRoster", SUPERVISORS),
            ("ListCalendarDays", SUPERVISORS),
        ],
    ),
    (
        "livechat.v1.SettingsService",
        &[
            ("GetSettings", SUPERVISORS),
            ("EditSettings", SUPERVISORS),
            ("ListSettingsHistory", SUPERVISORS),
            ("UndoSettings", SUPERVISORS),
        ],
    ),
    ("livechat.v1.PlanService", &[("RunPlan", SUPERVISORS)]),
    (
        "livechat.v1.QualityService",
        &[
            ("GetChatQuality", SUPERVISORS),
            ("ListLowRatings", SUPERVISORS),
            ("ResolveLowRating", SUPERVISORS),
            ("ReviewChat", SUPERVISORS),
            ("ListReviews", AGENTS),
            ("ListReviewSample", SUPERVISORS),
        ],
    ),
    (
        "livechat.v1.PageService",
        &[
            ("WhoAmI", STAFF_AND_WALLBOARDS),
            ("GetDesk", AGENTS),
            ("GetChatContext", AGENTS),
            ("SuggestReplies", AGENTS),
            ("PreviewMarkdown", AGENTS),
            ("WatchWallboard", STAFF_AND_WALLBOARDS),
            ("GetWidget", VISITORS),
        ],
    ),
    (
        "livechat.v1.AdminService",
        &[
            ("GetConfiguration", READERS),
            ("ListConfigurationVersions", READERS),
            ("ListEmergencyCloses", READERS),
            ("SetEmergencyClose", SUPERVISORS),
            ("GetClusterStatus", AUDITORS),
            ("GetLeadership", AUDITORS),
            ("GetLogFilter", AUDITORS),
            ("Diagnose", AUDITORS),
            ("ApplyConfiguration", OPERATORS_ONLY),
            ("InitializeCluster", OPERATORS_ONLY),
            ("CreateJoinToken", OPERATORS_ONLY),
            ("JoinCluster", JOINING_NODES),
            ("DrainNodes", OPERATORS_ONLY),
            ("RebuildNode", OPERATORS_ONLY),
            ("ReinstateCluster", OPERATORS_ONLY),
            ("AddLearner", OPERATORS_ONLY),
            ("PromoteMember", OPERATORS_ONLY),
            ("RemoveMember", OPERATORS_ONLY),
            ("TransferLeader", OPERATORS_ONLY),
            ("PinLeader", OPERATORS_ONLY),
            ("SetTime", OPERATORS_ONLY),
            ("BeginUpgrade", OPERATORS_ONLY),
            ("CreateSnapshot", OPERATORS_ONLY),
            ("CreateBackup", OPERATORS_ONLY),
            ("ReadBackupPart", OPERATORS_ONLY),
            ("SetLogFilter", OPERATORS_ONLY),
        ],
    ),
    ("livechat.v1.BotTestService", &[("TestBot", OPERATORS_ONLY)]),
    ("livechat.v1.TopicService", &[("TestTopic", OPERATORS_ONLY)]),
    (
        "livechat.v1.HookService",
        &[
            ("ListHooks", OPERATORS_ONLY),
            ("TestHook", OPERATORS_ONLY),
            ("ListHookDeliveries", OPERATORS_ONLY),
            ("ReplayHook", OPERATORS_ONLY),
            ("LookUpCustomer", AGENTS),
        ],
    ),
    (
        "livechat.v1.ChannelService",
        &[
            ("ListChannels", OPERATORS_ONLY),
            ("ConnectChannel", OPERATORS_ONLY),
        ],
    ),
    (
        "livechat.v1.DeliveryService",
        &[
            ("SetDeliveriesPaused", OPERATORS_ONLY),
            ("SendTestEmail", OPERATORS_ONLY),
        ],
    ),
    (
        "livechat.v1.PrivacyService",
        &[
            ("ExportVisitor", OPERATORS_ONLY),
            ("PreviewErasure", OPERATORS_ONLY),
            ("EraseVisitor", OPERATORS_ONLY),
            ("ListErasedChats", AUDITORS),
        ],
    ),
    (
        "livechat.v1.AccountService",
        &[
            ("CreateSignInLink", SUPERVISORS),
            ("ListAccounts", READERS),
            ("DeleteAccount", OPERATORS_ONLY),
            ("ListSessions", DESK_USERS),
            ("EndSession", DESK_USERS),
            ("SetDisplayName", SUPERVISORS),
        ],
    ),
    (
        "livechat.v1.AccessService",
        &[
            ("ListApiKeys", AUDITORS),
            ("ListRevokedCertificates", AUDITORS),
            ("ListAuditRecords", AUDITORS),
            ("CreateApiKey", OPERATORS_ONLY),
            ("DeleteApiKey", OPERATORS_ONLY),
            ("RevokeCertificates", OPERATORS_ONLY),
            ("RevokeTokens", OPERATORS_ONLY),
            ("RevokeSessions", OPERATORS_ONLY),
        ],
    ),
];

/// The health service needs no authentication: it only reports whether the node is serving.
const HEALTH: &str = "grpc.health.v1.Health";
/// The reflection services. The schema is no secret, but anonymous clients could request the large
/// responses repeatedly and never read them.
const REFLECTION: [&str; 2] = [
    "grpc.reflection.v1.ServerReflection",
    "grpc.reflection.v1alpha.ServerReflection",
];
/// Roles that may use reflection. A visitor needs a key or a certificate, as a backend has.
const REFLECTION_ROLES: &[AccessRole] = &[Visitor, Agent, Auditor, Supervisor];
/// Methods that anonymous visitors may call, if the node allows such visitors.
const PUBLIC: [&str; 4] = [
    "/livechat.v1.FileService/GetFileOptions",
    "/livechat.v1.PageService/GetWidget",
    "/livechat.v1.VisitorService/EstimateWait",
    "/livechat.v1.VisitorService/StartChat",
];

/// The paths that use plain HTTP. [`CHANNELS_PATH`] stands for all paths below it.
pub const PLAIN_PATHS: [(&str, AccessRule); 6] = [
    (ATTACHMENTS_PATH, AccessRule::Roles(PARTICIPANTS)),
    (EMAIL_PATH, AccessRule::Roles(VISITORS)),
    // Links to transcripts, files and surveys carry their own signature.
    (TRANSCRIPT_PATH, AccessRule::Open),
    (DOWNLOAD_PATH, AccessRule::Open),
    (SURVEY_PATH, AccessRule::Open),
    // A messenger's webhook carries its provider's secret or signature.
    (CHANNELS_PATH, AccessRule::Open),
];

/// The methods of `AdminService` that read or change the data, unlike those about nodes.
const ADMIN_DATA_METHODS: [&str; 7] = [
    "ApplyConfiguration",
    "CreateBackup",
    "GetConfiguration",
    "ListConfigurationVersions",
    "ListEmergencyCloses",
    "ReadBackupPart",
    "SetEmergencyClose",
];

/// The access rule of a method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessRule {
    /// No authentication is required.
    Open,
    /// Only these roles and operators are allowed.
    Roles(&'static [AccessRole]),
}

/// Allowed roles by request path.
pub struct AccessRules(HashMap<String, &'static [AccessRole]>);

impl Default for AccessRules {
    fn default() -> Self {
        let all = SERVICES.iter().flat_map(|(service, methods)| {
            let path = move |(method, roles): &(&str, &'static [AccessRole])| {
                (format!("/{service}/{method}"), *roles)
            };
            methods.iter().map(path)
        });
        Self(all.collect())
    }
}

impl AccessRules {
    /// Returns the rule for a path, or `None` if there is no such method.
    pub fn find_rule(&self, path: &str) -> Option<AccessRule> {
        let service = path.strip_prefix('/')?.split('/').next()?;
        let plain = match path.starts_with(CHANNELS_PATH) {
            true => CHANNELS_PATH,
            false => path,
        };
        if let Some((_, rule)) = PLAIN_PATHS.iter().find(|(known, _)| *known == plain) {
            return Some(*rule);
        }
        if service == HEALTH {
            return Some(AccessRule::Open);
        }
        if is_reflection(path) {
            return Some(AccessRule::Roles(REFLECTION_ROLES));
        }
        self.0.get(path).copied().map(AccessRule::Roles)
    }
}

/// Returns true if an anonymous visitor may call this method.
pub fn is_public(path: &str) -> bool {
    PUBLIC.contains(&path)
}

/// Returns true if this method describes the API by gRPC reflection.
pub(super) fn is_reflection(path: &str) -> bool {
    let service = path.split('/').nth(1);
    service.is_some_and(|service| REFLECTION.contains(&service))
}

/// Returns true if this method diagnoses or administers nodes.
pub(super) fn is_about_nodes(path: &str) -> bool {
    match path.strip_prefix("/livechat.v1.AdminService/") {
        Some(method) => !ADMIN_DATA_METHODS.contains(&method),
        // Health and reflection.
        None => path.starts_with("/grpc."),
    }
}

/// Returns true if this method only reports the node's condition, or describes the API.
pub(super) fn is_status(path: &str) -> bool {
    match path.strip_prefix("/livechat.v1.AdminService/") {
        Some(method) => matches!(method, "Diagnose" | "GetClusterStatus"),
        None => path.starts_with("/grpc."),
    }
}

/// Returns true if this method responds with a stream.
pub(crate) fn is_stream(path: &str) -> bool {
    let method = path.rsplit('/').next().unwrap_or_default();
    method.starts_with("Watch")
        || [
            "Work",
            "Subscribe",
            "SubscribeTeam",
            "CreateBackup",
            "ReadBackupPart",
            "ExportVisitor",
            "RunPlan",
        ]
        .contains(&method)
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message as _;
    use prost_types::FileDescriptorSet;

    /// Returns the path of every method that a node serves to clients, and whether it streams.
    fn served_methods() -> HashMap<String, bool> {
        let sets = [
            meridian_proto::FILE_DESCRIPTOR_SET,
            tonic_health::pb::FILE_DESCRIPTOR_SET,
        ];
        let mut served = HashMap::new();
        for set in sets {
            let set = FileDescriptorSet::decode(set).expect("descriptors");
            for file in &set.file {
                for service in &file.service {
                    let methods = service.method.iter();
                    served.extend(methods.map(|method| {
                        let path =
                            format!("/{}.{}/{}", file.package(), service.name(), method.name());
                        (path, method.server_streaming())
                    }));
                }
            }
        }
        served
    }

    #[test]
    fn every_method_has_a_rule_and_every_rule_a_method() {
        let (rules, served) = (AccessRules::default(), served_methods());
        assert!(served.len() > 40, "{served:?}");
        for (path, streams) in &served {
            assert_eq!(is_stream(path), *streams, "{path}");
            assert!(rules.find_rule(path).is_some(), "{path} has no access rule");
        }
        for path in rules.0.keys() {
            assert!(served.contains_key(path), "there is no {path}");
        }
        assert!(PUBLIC.iter().all(|path| rules.0.contains_key(*path)));
        assert_eq!(rules.find_rule("/livechat.v1.AdminService/Nothing"), None);
        assert_eq!(rules.find_rule(""), None);
    }

    /// A new method must say in the docs whether it destroys anything, unless its name says that it
    /// only reads.
    #[test]
    fn every_call_that_may_destroy_is_documented() {
        let here = std::env::var("CARGO_MANIFEST_DIR").expect("cargo runs the test");
        let page = std::fs::read_to_string(here + "/../../../docs/operate/deletions.md");
        let page = page.expect("the page");
        let verbs = [
            "Get", "List", "Watch", "Search", "Export", "Preview", "Test",
        ];

        let methods = SERVICES.iter().flat_map(|(_, methods)| methods.iter());
        let missing: Vec<_> = methods
            .map(|(method, _)| *method)
            .filter(|method| !verbs.iter().any(|verb| method.starts_with(verb)))
            .filter(|method| !page.contains(&format!("`{method}`")))
            .collect();
        assert!(missing.is_empty(), "add {missing:?} to deletions.md");
    }

    /// Checks the table in docs/operate/security.md. `REWRITE=1` regenerates it.
    #[test]
    fn the_table_is_documented() {
        let words: Vec<_> = AccessRole::ALL.iter().map(|role| role.as_str()).collect();
        let mut table = format!(
            "| method | {} |\n|---|{}\n",
            words.join(" | "),
            ":-:|".repeat(words.len())
        );
        for (service, methods) in SERVICES {
            let service = service.rsplit('.').next().unwrap_or_default();
            for (method, roles) in *methods {
                let may = |role: &AccessRole| *role == Operator || roles.contains(role);
                let marks = AccessRole::ALL
                    .iter()
                    .map(|r| if may(r) { "yes" } else { "" });
                let marks: Vec<_> = marks.collect();
                table += &format!("| {service}.{method} | {} |\n", marks.join(" | "));
            }
        }
        meridian_local_cluster::assert_doc_section("operate/security.md", "methods", &table);
    }
}
