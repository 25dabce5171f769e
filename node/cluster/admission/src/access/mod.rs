//! Authentication and authorization.
//!
//! Every call is checked against the table in [`methods`], before any service sees it.
//! Services check the scope of the [`Principal`].
//!
//! Calls are rejected before any lookup, so an error does not reveal which objects exist.

mod audit;
pub mod certificates;
pub mod chats;
pub mod desk;
pub mod methods;
pub mod oidc;
pub mod redaction;
pub(crate) mod revocation;
pub(crate) mod visitor_calls;
pub mod widget;

use std::hash::Hash;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use meridian_core::ids::{ChatId, NodeId, QueueId};
use meridian_core::limits::REVOCATION_KEPT_MS;
use meridian_core::model::scope::SessionScope;
use meridian_engine::context::NodeContext;
use meridian_engine::driver::{Driver, WriteError};
use meridian_engine::overload::CallSource;
use meridian_identity::contact_id::{certificate_namespace, key_namespace};
use meridian_identity::credentials::AccessRole;
use meridian_identity::credentials::sessions::{SESSION_PREFIX, SESSION_ROLE_MAX};
use meridian_identity::credentials::tokens::{self, Credential};
use meridian_rpc::protocol::START_CHAT_PATH;
use meridian_rpc::rate_limit::RateLimiter;
use meridian_rpc::status::{
    conflict, overloaded, permission_denied, starting_with_message, unauthenticated,
};
use meridian_runtime::log_throttle::LogThrottle;
use meridian_telemetry::metrics;
use meridian_time::UtcTime;
use meridian_tls::Identity;
use tonic::Status;
use tonic::codegen::http::{HeaderValue, Request, header};

use self::methods::{AccessRule, AccessRules, is_about_nodes, is_public, is_reflection, is_status};
use self::oidc::{OidcError, OidcProvider};
use self::visitor_calls::VisitorCallLimits;
use self::widget::{VisitorAccess, WidgetVisit};
use crate::ingress::Standing;
use crate::registry::Registry;

/// Multiplies the rate limit for operators and for gateways, which serve many people.
const GATEWAY_RATE_FACTOR: u32 = 100;
/// Starts the subject of a key for a team's backend. No agent's id has a colon.
pub const TEAM_SUBJECT_PREFIX: &str = "team:";

/// The identities that a principal may act for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Any identity that the request names. Used by gateways.
    Any,
    /// Only the named identity.
    One(String),
    /// Only the members of this team, and only through `TeamService`.
    Team(String),
    /// Only the visitor of this chat.
    Chat(ChatId),
    /// Only a widget's visitor with this proof.
    Widget(Box<VisitorAccess>),
    /// An anonymous visitor.
    Anonymous,
}

/// The caller of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    /// Decides which methods are allowed.
    pub role: AccessRole,
    /// Name for logs and the audit log. Empty if the caller is not authenticated.
    pub name: String,
    /// The identities that the caller may act for.
    pub scope: Scope,
    /// The only queues whose chats the caller may access; empty = all.
    pub queues: Vec<QueueId>,
    /// The namespace of the visitor ids that the caller names; empty = it names whole contact ids.
    pub namespace: String,
}

impl Default for Principal {
    /// Returns the unrestricted principal that is used when authentication is off.
    fn default() -> Self {
        Self {
            role: AccessRole::Operator,
            name: String::new(),
            scope: Scope::Any,
            queues: Vec::new(),
            namespace: String::new(),
        }
    }
}

impl Principal {
    /// Returns the name for the audit log. Ignores `given` if the principal is bound to one
    /// identity.
    #[deny(
        clippy::wildcard_enum_match_arm,
        clippy::match_wildcard_for_single_variants
    )]
    pub fn audit_name(&self, given: String) -> String {
        match &self.scope {
            Scope::One(name) => name.clone(),
            _ if given.is_empty() => self.name.clone(),
            Scope::Any | Scope::Team(_) | Scope::Chat(_) | Scope::Widget(_) | Scope::Anonymous => {
                given
            }
        }
    }

    /// Checks that the principal may act as this agent.
    ///
    /// # Errors
    /// PERMISSION_DENIED.
    #[deny(
        clippy::wildcard_enum_match_arm,
        clippy::match_wildcard_for_single_variants
    )]
    pub fn check_agent(&self, id: &str) -> Result<(), Status> {
        match &self.scope {
            Scope::One(name) if self.role != AccessRole::Operator && name != id => {
                Err(permission_denied(format!(
                    "you are '{name}', and cannot work as another agent"
                )))
            }
            Scope::Team(team) => Err(outside_team(team)),
            // As an agent of another queue, it could read offers and transfer chats to its own.
            Scope::Any if !self.queues.is_empty() => Err(permission_denied(
                "a key with --queue cannot work as any agent; create it with --for",
            )),
            Scope::Any | Scope::One(_) | Scope::Chat(_) | Scope::Widget(_) | Scope::Anonymous => {
                Ok(())
            }
        }
    }

    /// Checks that the principal may act for every member of this team.
    ///
    /// # Errors
    /// PERMISSION_DENIED.
    pub fn check_team(&self, team: &str) -> Result<(), Status> {
        match &self.scope {
            Scope::Team(own) if own == team => Ok(()),
            Scope::Team(own) => Err(outside_team(own)),
            Scope::Any if self.queues.is_empty() => Ok(()),
            _ if self.role == AccessRole::Operator => Ok(()),
            _ => Err(permission_denied(
                "this needs a team's key: meridian keys create NAME --role agent --for team:ID",
            )),
        }
    }

    /// Returns the scope of the sessions that the principal opens; `None` = all queues. A team's
    /// key always has one, because it stands for the team's external queues if it names none.
    pub fn find_session_scope(&self) -> Option<SessionScope> {
        let is_scoped = !self.queues.is_empty() || matches!(self.scope, Scope::Team(_));
        is_scoped.then(|| SessionScope {
            queues: self.queues.iter().cloned().collect(),
        })
    }

    /// Checks that the principal may join this node to the cluster.
    ///
    /// # Errors
    /// PERMISSION_DENIED.
    #[deny(
        clippy::wildcard_enum_match_arm,
        clippy::match_wildcard_for_single_variants
    )]
    pub fn check_node(&self, id: NodeId) -> Result<(), Status> {
        match &self.scope {
            Scope::One(name) if self.role == AccessRole::Node && *name != id.to_string() => Err(
                permission_denied(format!("the join token is for node {name}, not node {id}")),
            ),
            Scope::Team(team) => Err(outside_team(team)),
            Scope::Any | Scope::One(_) | Scope::Chat(_) | Scope::Widget(_) | Scope::Anonymous => {
                Ok(())
            }
        }
    }

    /// Rejects a method that the principal's role allows, but not its scope.
    #[deny(
        clippy::wildcard_enum_match_arm,
        clippy::match_wildcard_for_single_variants
    )]
    fn check_method(&self, path: &str) -> Result<(), Status> {
        match &self.scope {
            Scope::Team(team)
                if !path.starts_with("/livechat.v1.TeamService/") && !is_reflection(path) =>
            {
                Err(outside_team(team))
            }
            // Anybody can get these credentials, and could then leave large responses unread.
            Scope::Chat(_) | Scope::Widget(_) | Scope::Anonymous if is_reflection(path) => Err(
                permission_denied("reflection needs an API key or a certificate"),
            ),
            Scope::Any
            | Scope::One(_)
            | Scope::Team(_)
            | Scope::Chat(_)
            | Scope::Widget(_)
            | Scope::Anonymous => Ok(()),
        }
    }

    /// Returns the principal of a credential, or `None` for a key whose role only newer nodes know.
    fn from_credential(credential: Credential) -> Option<Self> {
        let key = match credential {
            Credential::Key(key) => key,
            Credential::Chat(chat) => {
                return Some(Self {
                    role: AccessRole::Visitor,
                    name: chat.to_string(),
                    scope: Scope::Chat(chat),
                    queues: Vec::new(),
                    namespace: String::new(),
                });
            }
            Credential::Session(session) => {
                return Some(Self {
                    role: AccessRole::from_name(&session.role)?.min(SESSION_ROLE_MAX),
                    scope: Scope::One(session.name.clone()),
                    name: session.name,
                    queues: Vec::new(),
                    namespace: String::new(),
                });
            }
            Credential::Node(id) => {
                let name = id.to_string();
                return Some(Self {
                    role: AccessRole::Node,
                    scope: Scope::One(name.clone()),
                    queues: Vec::new(),
                    namespace: String::new(),
                    name,
                });
            }
        };

        let role = AccessRole::from_name(&key.role)?;
        let scope = match (role, key.subject.as_deref()) {
            (AccessRole::Operator | AccessRole::Auditor, None) => Scope::One(key.id.clone()),
            (_, None) => Scope::Any,
            (_, Some(subject)) => match subject.strip_prefix(TEAM_SUBJECT_PREFIX) {
                Some(team) if role == AccessRole::Agent => Scope::Team(team.to_owned()),
                _ => Scope::One(subject.to_owned()),
            },
        };

        let namespace = (role == AccessRole::Visitor).then(|| key_namespace(&key));

        Some(Self {
            role,
            namespace: namespace.unwrap_or_default(),
            name: key.id,
            queues: key.queues,
            scope,
        })
    }

    /// Returns the principal of a certificate, or `None` if it names no role.
    fn from_certificate(identity: &Identity) -> Option<Self> {
        let role = AccessRole::from_name(identity.role.as_deref()?)?;
        let name = identity.name.clone();
        let scope = match role {
            // A visitor certificate belongs to a web server that acts for many visitors.
            AccessRole::Visitor => Scope::Any,
            _ => Scope::One(name.clone()),
        };

        let namespace = (role == AccessRole::Visitor).then(|| certificate_namespace(&name));

        Some(Self {
            role,
            name,
            scope,
            queues: Vec::new(),
            namespace: namespace.unwrap_or_default(),
        })
    }

    fn from_widget(access: &VisitorAccess) -> Self {
        Self {
            role: AccessRole::Visitor,
            name: access.disguise_name(),
            scope: Scope::Widget(Box::new(access.clone())),
            queues: Vec::new(),
            namespace: String::new(),
        }
    }
}

/// Counts a call for `key`. Rejects it with the message `too_many` if the limit is exceeded.
fn check_rate<K: Hash + Eq>(
    limiter: &RateLimiter<K>,
    key: K,
    too_many: &str,
) -> Result<(), Status> {
    limiter.take_token(key).map_err(|_| {
        metrics::observe_rejection("call", "rate_limit");
        overloaded(too_many)
    })
}

/// Authenticates, authorizes and rate-limits every call.
pub struct AccessControl {
    driver: Arc<Driver>,
    rules: AccessRules,
    require_auth: bool,
    allow_anonymous: bool,
    /// The OIDC provider, if one is configured.
    oidc: Option<Arc<OidcProvider>>,
    /// Rate limits for individuals (0), and for operators and gateways (1).
    call_limits: [RateLimiter<(&'static str, String)>; 2],
    /// Limits the chats that anonymous visitors start, per address.
    anonymous_chat_limit: RateLimiter<Option<IpAddr>>,
    /// The limits that apply after a call is authorized.
    pub(crate) visitor_calls: VisitorCallLimits,
    log_throttle: LogThrottle,
}

impl AccessControl {
    /// Creates the access control, and adds the refresh of the OIDC provider's keys to a node.
    pub fn install(
        context: &NodeContext,
        oidc: Option<Arc<OidcProvider>>,
        registry: &mut Registry,
    ) -> Arc<Self> {
        if let Some(oidc) = &oidc {
            registry.add_task(oidc.clone().run_key_refresh());
        }

        let settings = &context.settings.access;
        let calls = settings.calls_per_second;
        let many = calls.saturating_mul(GATEWAY_RATE_FACTOR);

        Arc::new(Self {
            driver: context.driver.clone(),
            rules: AccessRules::default(),
            require_auth: context.requires_auth(),
            allow_anonymous: settings.allow_anonymous_visitors,
            oidc,
            call_limits: [
                RateLimiter::per_period(calls, Duration::from_secs(1)),
                RateLimiter::per_period(many, Duration::from_secs(1)),
            ],
            anonymous_chat_limit: RateLimiter::per_period(
                settings.anonymous_chats_per_minute,
                Duration::from_mins(1),
            ),
            visitor_calls: VisitorCallLimits::new(settings),
            log_throttle: LogThrottle::default(),
        })
    }

    /// Authorizes a call and returns its principal, or `None` if it needs no authentication.
    pub(crate) fn authorize<B>(&self, request: &Request<B>) -> Result<Option<Principal>, Status> {
        self.check_certificate(request)?;

        let path = request.uri().path();
        if self.driver.lifecycle().is_removed() && !is_status(path) {
            return Err(WriteError::Removed.into());
        }
        // Diagnostics and cluster administration go on, so that an operator can rebuild the node.
        if self.driver.lifecycle().is_diverged() && !is_about_nodes(path) {
            return Err(WriteError::Diverged.into());
        }

        let principal = self.authorize_role(request)?;
        if self.driver.lifecycle().is_superseded()
            && !is_about_nodes(path)
            && !self.may_read_old_data(request, principal.as_ref())
        {
            return Err(WriteError::Superseded.into());
        }
        Ok(principal)
    }

    /// Returns the claim of an authorized call to the node's room.
    pub(crate) fn find_standing<B>(
        &self,
        request: &Request<B>,
        principal: Option<&Principal>,
    ) -> Standing {
        let Some(principal) = principal else {
            // Without authentication, everybody outside a widget is an operator.
            let in_widget = request.extensions().get::<Arc<WidgetVisit>>().is_some();
            let is_open = self.rules.find_rule(request.uri().path()) == Some(AccessRule::Open);
            return match in_widget || is_open {
                true => Standing::Stranger,
                false => Standing::Staff,
            };
        };

        if principal.scope == Scope::Anonymous {
            Standing::Stranger
        } else if principal.role == AccessRole::Visitor {
            Standing::Visitor
        } else {
            Standing::Staff
        }
    }

    /// Returns true if a superseded node admits the caller. It rejects every write later.
    fn may_read_old_data<B>(&self, request: &Request<B>, principal: Option<&Principal>) -> bool {
        let Some(principal) = principal else {
            // Without authentication, only a visitor's calls can be told from an operator's.
            return !self.require_auth && !is_public(request.uri().path());
        };
        principal.role == AccessRole::Operator || principal.role == AccessRole::Auditor
    }

    /// Checks the caller's role, and returns the principal of a call that needs authentication.
    fn authorize_role<B>(&self, request: &Request<B>) -> Result<Option<Principal>, Status> {
        let path = request.uri().path();
        let Some(rule) = self.rules.find_rule(path) else {
            return Err(Status::unimplemented("there is no such method"));
        };
        let AccessRule::Roles(roles) = rule else {
            return Ok(None);
        };
        // A widget keeps its visitors apart even if authentication is off.
        let in_widget = request.extensions().get::<Arc<WidgetVisit>>().is_some();
        if !self.require_auth && (!in_widget || is_public(path)) {
            return Ok(None);
        }

        let principal = self.authenticate(request)?;
        let anonymous = principal.scope == Scope::Anonymous;
        let allowed = principal.role == AccessRole::Operator || roles.contains(&principal.role);
        if !allowed || anonymous && !is_public(path) {
            metrics::observe_rejection("call", "role");
            let role = principal.role.as_str();
            let name = &principal.name;
            self.log_rejection(format!("{role} '{name}' may not call {path}"));
            if anonymous {
                return Err(missing_credentials());
            }
            return Err(permission_denied(format!(
                "role {role} does not allow this"
            )));
        }

        principal
            .check_method(path)
            .inspect_err(|_| metrics::observe_rejection("call", "role"))?;

        if !anonymous {
            self.check_call_rate(&principal)?;
        } else if path == START_CHAT_PATH {
            let source = request.extensions().get::<CallSource>();
            self.check_anonymous_chat_rate(source.and_then(|source| source.address))?;
        }

        Ok(Some(principal))
    }

    /// Returns true if callers must authenticate.
    pub fn requires_auth(&self) -> bool {
        self.require_auth
    }

    /// Returns true if people may sign in by link. A link would bypass an identity provider.
    pub fn allows_links(&self) -> bool {
        self.oidc.is_none()
    }

    /// Rejects the use of sign-in links if the node has an identity provider.
    pub fn check_links_allowed(&self) -> Result<(), Status> {
        if self.allows_links() {
            return Ok(());
        }
        Err(conflict(
            "this cluster has no sign-in links; people sign in through its identity provider",
        ))
    }

    /// Returns the principal that a request's credentials prove.
    pub fn authenticate<B>(&self, request: &Request<B>) -> Result<Principal, Status> {
        self.check_desk_credential(request)?;

        if let Some(value) = request.headers().get(header::AUTHORIZATION) {
            let Some(token) = parse_bearer(value) else {
                return Err(unauthenticated("authorization must be `Bearer TOKEN`"));
            };
            return self.authenticate_token(token);
        }

        let visit = request.extensions().get::<Arc<WidgetVisit>>();
        if let Some(access) = visit.and_then(|visit| visit.access.as_ref())
            && !is_public(request.uri().path())
        {
            return Ok(Principal::from_widget(access));
        }

        // A widget's visitor stays a visitor, even if the browser has a staff certificate.
        let in_widget = visit.is_some();
        let identity = request
            .extensions()
            .get::<Arc<Identity>>()
            .filter(|_| !in_widget);

        match identity.and_then(|identity| Principal::from_certificate(identity)) {
            Some(principal) => Ok(principal),
            None if self.allow_anonymous || in_widget => Ok(Principal {
                role: AccessRole::Visitor,
                name: String::new(),
                scope: Scope::Anonymous,
                queues: Vec::new(),
                namespace: String::new(),
            }),
            None => {
                metrics::observe_rejection("call", "unknown");
                Err(missing_credentials())
            }
        }
    }

    /// Returns the principal of a token from this cluster or from the OIDC provider.
    #[deny(
        clippy::wildcard_enum_match_arm,
        clippy::match_wildcard_for_single_variants
    )]
    pub fn authenticate_token(&self, token: &str) -> Result<Principal, Status> {
        if let Some(oidc) = &self.oidc
            && !tokens::is_cluster_token(token)
        {
            let principal = self.authenticate_oidc_token(oidc, token);
            return principal.map_err(|reason| self.reject_oidc_token(&reason));
        }

        let credential = tokens::verify_token(token, &self.driver.state(), self.driver.now());
        credential
            .filter(|found| match found {
                Credential::Session(session) => session.by_link == self.oidc.is_none(),
                // A session that began with a key would bypass the provider.
                Credential::Key(_) => self.oidc.is_none() || !token.starts_with(SESSION_PREFIX),
                Credential::Node(_) | Credential::Chat(_) => true,
            })
            .and_then(Principal::from_credential)
            .ok_or_else(|| self.reject_cluster_token())
    }

    /// Verifies a token of the provider. One without `iat` counts as older than any revocation.
    fn authenticate_oidc_token(
        &self,
        oidc: &OidcProvider,
        token: &str,
    ) -> Result<Principal, OidcError> {
        let now = self.driver.now();
        let (principal, issued) = oidc.verify_token(token, now, self.driver.wall_clock())?;

        let state = self.driver.state();
        let revoked = state.keyring().revoked_sessions().get(&principal.name);
        let before = revoked.map_or(UtcTime::EPOCH, |revoked| revoked.before);
        if issued.unwrap_or(UtcTime::EPOCH) < before && now < before + REVOCATION_KEPT_MS {
            return Err(OidcError::Revoked);
        }
        Ok(principal)
    }

    /// Returns the status for an unverified token. Counts and logs it if this node is ready.
    fn reject_cluster_token(&self) -> Status {
        if !self.driver.lifecycle().is_ready() {
            // This replica may not have the newest keys yet.
            return WriteError::Starting.into();
        }

        metrics::observe_rejection("call", "unknown");
        self.log_rejection("invalid, deleted or expired token".to_owned());
        unauthenticated("the token is not valid or has expired: get a new one")
    }

    /// Converts an OIDC error to a status. Counts and logs it unless keys are merely unavailable.
    fn reject_oidc_token(&self, error: &OidcError) -> Status {
        let message = error.to_string();
        let (reason, status) = match error {
            OidcError::KeysUnavailable => return starting_with_message(message),
            OidcError::NoRole { .. } | OidcError::TooManyGroups { .. } => {
                ("role", permission_denied(message.clone()))
            }
            _ => ("unknown", unauthenticated(message.clone())),
        };

        metrics::observe_rejection("call", reason);
        self.log_rejection(message);
        status
    }

    fn check_call_rate(&self, principal: &Principal) -> Result<(), Status> {
        // Operators also run load tests.
        let many = matches!(principal.scope, Scope::Any | Scope::Team(_))
            || principal.role == AccessRole::Operator;
        check_rate(
            &self.call_limits[usize::from(many)],
            (principal.role.as_str(), principal.name.clone()),
            "rate limit exceeded; retry shortly (--calls-per-second)",
        )
    }

    /// Rate-limits new anonymous chats by address. Otherwise one client could fill a queue.
    fn check_anonymous_chat_rate(&self, address: Option<IpAddr>) -> Result<(), Status> {
        check_rate(
            &self.anonymous_chat_limit,
            address,
            "too many chats started from your address; retry shortly (--anonymous-chats-per-minute)",
        )
    }

    /// Logs the reason for a rejected call, unless it was logged recently.
    pub fn log_rejection(&self, reason: String) {
        if self.log_throttle.should_log(reason.clone()) {
            tracing::warn!(reason, "call rejected");
        }
    }
}

/// Returns the token of an `authorization` header.
pub fn parse_bearer(value: &HeaderValue) -> Option<&str> {
    let (scheme, token) = value.to_str().ok()?.split_once(' ')?;
    // Schemes are case-insensitive (RFC 9110).
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

fn outside_team(team: &str) -> Status {
    permission_denied(format!(
        "this key may only call TeamService, for team '{team}'"
    ))
}

fn missing_credentials() -> Status {
    unauthenticated(
        "authentication required: use a client certificate (meridian certs client), or send \
         `authorization: Bearer` with an API key (meridian keys create)",
    )
}
