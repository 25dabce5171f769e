//! Encodes entities of the routing state as keys and values of the state column family.

use std::sync::Arc;

use meridian_core::ids::*;
use meridian_core::model::CloseTarget;
use meridian_core::model::access::Secret;
use meridian_core::model::audit::AuditChain;
use meridian_core::model::nodes::{JoinToken, NodeDrain};
use meridian_core::model::team_session::TeamSession;
use meridian_core::state::{
    AgentState, CachedRejection, CachedRequest, Chat, Entity, EntityKey, LastAgent, Meta, Totals,
};
use meridian_proto::log::v1 as log;
use meridian_time::UtcTime;
use prost::Message as _;

use super::config::{ConfigValue as _, read_stored};
use super::stored::*;
use super::{CodecError, access, archive, chat, command, email, model, outbox, reply};

/// Returns an entity's storage key: one letter for its kind, then its id. Numbers are big-endian,
/// so keys sort numerically.
pub fn encode_key(key: &EntityKey) -> Vec<u8> {
    let (kind, id) = match key {
        EntityKey::Meta => (b'm', &b""[..]),
        EntityKey::Workspace => (b'w', &b""[..]),
        EntityKey::Region(id) => (b'r', id.as_str().as_bytes()),
        EntityKey::Schedule(id) => (b's', id.as_str().as_bytes()),
        EntityKey::Queue(id) => (b'q', id.as_str().as_bytes()),
        EntityKey::RemovedQueue(id) => (b'Q', id.as_str().as_bytes()),
        EntityKey::Roster(key) => {
            return format!("T{}/{}", key.kind.as_str(), key.id).into_bytes();
        }
        EntityKey::Agent(id) => (b'a', id.as_str().as_bytes()),
        EntityKey::Chat(id) => (b'c', id.as_str().as_bytes()),
        EntityKey::Visitor(visitor) => {
            return [&b"v"[..], &archive::digest_visitor(visitor)].concat();
        }
        EntityKey::Language(tag) => (b'l', tag.as_str().as_bytes()),
        EntityKey::Stats(id) => (b't', id.as_str().as_bytes()),
        EntityKey::EmergencyClose(CloseTarget::Queue(id)) => (b'x', id.as_str().as_bytes()),
        EntityKey::EmergencyClose(CloseTarget::Region(id)) => (b'y', id.as_str().as_bytes()),
        EntityKey::Block(id) => (b'b', id.as_str().as_bytes()),
        EntityKey::HookCursor(id) => (b'H', id.as_str().as_bytes()),
        EntityKey::Delivery(id) => {
            return [
                &b"o"[..],
                &id.index.to_be_bytes(),
                id.chat.as_str().as_bytes(),
            ]
            .concat();
        }
        EntityKey::ApiKey(id) => (b'k', id.as_bytes()),
        EntityKey::RevokedCertificates(name) => (b'X', name.as_bytes()),
        EntityKey::TokenSecret => (b'z', &b""[..]),
        EntityKey::RestoredKey(key) => (b'K', &key[..]),
        EntityKey::RevokedSessions(name) => (b'R', name.as_bytes()),
        EntityKey::Account(name) => (b'U', name.as_bytes()),
        EntityKey::TeamSession(team) => (b'S', team.as_bytes()),
        EntityKey::IgnoredEmail(id) => (b'I', id.as_bytes()),
        EntityKey::Request(number) => return [&b"n"[..], &number.to_be_bytes()].concat(),
        EntityKey::Rejection(number) => return [&b"N"[..], &number.to_be_bytes()].concat(),
    };
    [&[kind], id].concat()
}

convert_record! {
    Meta as log::Meta {
        now,
        correction,
        outage_ended_at,
        lag_began_at,
        lag_ended_at,
        example_until,
        untracked_change,
        has_met_skills,
        index,
        request_next,
        epoch_floor,
        version,
        pin,
        last_event,
        rejected_arrivals,
        refused_commands,
    }
    write(meta) {
        has_clocks: meta.has_clocks,
        has_turns: meta.has_clocks,
        audit_records: meta.audit.records,
        audit_digest: match meta.audit.records {
            0 => Vec::new(),
            _ => meta.audit.digest.to_vec(),
        },
        drains: (*meta.drains).to_stored(),
        node_urls: (*meta.node_urls).clone(),
        join_tokens: (*meta.join_tokens).to_stored(),
        received: meta.totals.received,
        answered: meta.totals.answered,
        abandoned: meta.totals.abandoned,
        unanswered: meta.totals.unanswered,
        dismissed: meta.totals.dismissed,
        timed_out: meta.totals.timed_out,
        deferrals: meta.totals.deferrals,
        offers: meta.totals.offers,
        archive: write_unless_default(&meta.archive),
        outbox: write_unless_default(&meta.outbox),
    }
    read(stored) {
        has_clocks: stored.has_turns,
        audit: match stored.audit_records {
            0 => AuditChain::default(),
            records => AuditChain {
                records,
                digest: access::read_exact_digest(&stored.audit_digest, "meta.audit_digest")?,
            },
        },
        drains: (stored.drains.into_iter())
            .map(|(node, drain)| Ok((node, NodeDrain::from_stored(drain, "drain")?)))
            .collect::<Result<_, CodecError>>()?,
        node_urls: stored.node_urls.into_iter().collect(),
        join_tokens: (stored.join_tokens.into_iter())
            .map(|(node, token)| Ok((node, JoinToken::from_stored(token, "token")?)))
            .collect::<Result<_, CodecError>>()?,
        totals: Totals {
            received: stored.received,
            answered: stored.answered,
            abandoned: stored.abandoned,
            unanswered: stored.unanswered,
            dismissed: stored.dismissed,
            timed_out: stored.timed_out,
            deferrals: stored.deferrals,
            offers: stored.offers,
        },
        archive: read_or_default(stored.archive)?,
        outbox: read_or_default(stored.outbox)?,
    }
}

convert_record! {
    TeamSession as log::TeamSession {
        team, instance, fenced, epoch, node, grace_ms, key_scope, members,
    }
}

/// Encodes an entity.
pub fn encode(entity: &Entity) -> Vec<u8> {
    use log::entity::Entity as Out;
    let out = match entity {
        Entity::Meta(m) => Out::Meta(m.to_stored()),
        Entity::Workspace(w) => Out::Workspace(w.to_proto()),
        Entity::Region(r) => Out::Region(r.to_proto()),
        Entity::Schedule(s) => Out::Schedule(model::write_schedule(s)),
        Entity::Queue(q) => Out::Queue(q.to_proto()),
        Entity::RemovedQueue(q) => Out::RemovedQueue(q.to_proto()),
        Entity::Roster(entry) => Out::Roster(super::roster::write_entry(entry)),
        Entity::Agent(a) => Out::Agent(AgentState::to_stored(a)),
        Entity::Chat(c) => Out::Chat(Box::new(Chat::to_stored(c))),
        Entity::Stats(queue, stats) => Out::Stats(log::QueueStats {
            queue: queue.to_string(),
            ..stats.to_stored()
        }),
        Entity::EmergencyClose(what, c) => {
            Out::EmergencyClose(chat::write_emergency_close(what, c))
        }
        Entity::Block(id, stored) => Out::Block(log::VisitorBlock {
            chat: id.to_string(),
            ..stored.to_stored()
        }),
        Entity::IgnoredEmail(id, stored) => {
            Out::IgnoredEmail(email::write_ignored_email(id, Some(stored)))
        }
        Entity::Language(r) => Out::Language(r.to_stored()),
        Entity::HookCursor(id, cursor) => Out::HookCursor(log::HookCursor {
            hook: id.to_string(),
            ..cursor.to_stored()
        }),
        Entity::Delivery(id, delivery) => Out::Delivery(outbox::write_delivery(id, delivery)),
        Entity::TeamSession(session) => Out::TeamSession(session.to_stored()),
        Entity::ApiKey(key) => Out::ApiKey(key.to_stored()),
        Entity::RevokedCertificates(revoked) => Out::RevokedCertificates(revoked.to_stored()),
        Entity::TokenSecret(secret) => Out::TokenSecret(secret.0.to_vec()),
        Entity::RestoredKey(key) => Out::RestoredKey(key.to_vec()),
        Entity::RevokedSessions(name, revoked) => Out::RevokedSessions(log::RevokedSessions {
            name: name.clone(),
            ..revoked.to_stored()
        }),
        Entity::Account(name, stored) => Out::Account(log::Account {
            name: name.clone(),
            ..stored.to_stored()
        }),
        Entity::Visitor(visitor, last) => Out::Visitor(log::LastAgent {
            visitor: visitor.to_string(),
            agent: last.agent.to_string(),
            until: last.until.as_millis(),
        }),
        Entity::Request(number, r) => Out::Request(log::Request {
            number: *number,
            actor: r.actor.to_string(),
            id: r.id.expose_secret().to_owned(),
            reply: Some(reply::write_reply(&Ok(r.answer.clone()))),
            digest: command::write_digest(&r.digest),
            at: r.at.as_millis(),
            index: r.index,
        }),
        Entity::Rejection(number, r) => Out::Rejection(log::Rejection {
            number: *number,
            actor: r.actor.to_string(),
            id: r.id.expose_secret().to_owned(),
            reply: Some(reply::write_reply(&Err(r.reject.clone()))),
            digest: command::write_digest(&r.digest),
            at: r.at.as_millis(),
        }),
    };
    log::Entity { entity: Some(out) }.encode_to_vec()
}

/// Decodes an entity.
///
/// # Errors
/// The bytes are not an entity supported by this version.
pub fn decode(bytes: &[u8]) -> Result<Entity, CodecError> {
    use log::entity::Entity as In;
    let entity: log::Entity = model::decode_stored(bytes, "state")?;
    Ok(match entity.entity.ok_or(CodecError::Missing("entity"))? {
        In::Meta(m) => Entity::Meta(read_record(m)?),
        In::Workspace(w) => Entity::Workspace(read_stored(&w, "workspace")?),
        In::Region(r) => Entity::Region(read_stored(&r, "region")?),
        In::Schedule(s) => Entity::Schedule(model::read_schedule(s)?),
        In::Roster(entry) => Entity::Roster(super::roster::read_entry(entry)?),
        In::Queue(q) => Entity::Queue(read_stored(&q, "queue")?),
        In::RemovedQueue(q) => Entity::RemovedQueue(read_stored(&q, "removed_queue")?),
        In::Agent(a) => Entity::Agent(Arc::new(read_record(a)?)),
        In::Chat(c) => Entity::Chat(Arc::new(read_record(*c)?)),
        In::Stats(s) => Entity::Stats(s.queue.as_str().into(), read_record(s)?),
        In::EmergencyClose(c) => {
            let (what, closure) = chat::read_emergency_close(c)?;
            Entity::EmergencyClose(what, closure)
        }
        In::Block(stored) => Entity::Block(stored.chat.as_str().into(), read_record(stored)?),
        In::IgnoredEmail(record) => {
            let stored = model::require_field(record.email, "ignored_email.email")?;
            Entity::IgnoredEmail(record.id, email::read_ignored_email(stored, record.held)?)
        }
        In::Language(r) => Entity::Language(read_record(r)?),
        In::HookCursor(cursor) => {
            Entity::HookCursor(cursor.hook.as_str().into(), read_record(cursor)?)
        }
        In::Delivery(delivery) => outbox::read_delivery(delivery)?,
        In::TeamSession(session) => Entity::TeamSession(read_record(session)?),
        In::ApiKey(key) => Entity::ApiKey(read_record(key)?),
        In::RevokedCertificates(stored) => Entity::RevokedCertificates(read_record(stored)?),
        In::RestoredKey(key) => {
            Entity::RestoredKey(access::read_exact_digest(&key, "restored_key")?)
        }
        In::RevokedSessions(stored) => {
            Entity::RevokedSessions(stored.name.clone(), read_record(stored)?)
        }
        In::Account(stored) => Entity::Account(stored.name.clone(), read_record(stored)?),
        In::TokenSecret(secret) => {
            Entity::TokenSecret(Secret(access::read_exact_digest(&secret, "token_secret")?))
        }
        In::Visitor(v) => Entity::Visitor(
            v.visitor.into(),
            LastAgent {
                agent: AgentId::from(v.agent),
                until: UtcTime::from_millis(v.until),
            },
        ),
        In::Request(r) => {
            let reply = r.reply.ok_or(CodecError::Missing("request.reply"))?;
            let answer = reply::read_reply(reply)?;
            let request = CachedRequest {
                actor: r.actor.into(),
                id: r.id.into(),
                digest: command::read_digest(&r.digest)?,
                at: UtcTime::from_millis(r.at),
                index: r.index,
                answer: answer.map_err(|_| CodecError::Missing("request.reply.answer"))?,
            };
            Entity::Request(r.number, Arc::new(request))
        }
        In::Rejection(r) => {
            let reply = r.reply.ok_or(CodecError::Missing("rejection.reply"))?;
            let rejection = CachedRejection {
                actor: r.actor.into(),
                id: r.id.into(),
                digest: command::read_digest(&r.digest)?,
                at: UtcTime::from_millis(r.at),
                reject: reply::read_cached_reject(reply)?,
            };
            Entity::Rejection(r.number, Arc::new(rejection))
        }
    })
}
