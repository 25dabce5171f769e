//! Limits the calls that visitors cause at paid services: language models and translators.
//!
//! A call costs one unit for each started block of its text, which bounds calls and bytes alike.
//! The counts are in this node's memory. The leader makes all calls that visitors cause.

use std::time::Duration;

use meridian_base::metrics::{Operation, count_result};
use meridian_base::rate_limit::RateLimiter;
use meridian_base::settings::NodeSettings;
use meridian_routing::ids::ChatId;
use meridian_routing::state::Chat;

const HOUR: Duration = Duration::from_hours(1);
const DAY: Duration = Duration::from_hours(24);

/// The size of a unit at one kind of service, and the units that a visitor may spend there.
pub(crate) struct SpendingRates {
    unit_bytes: usize,
    chat_units_per_hour: u32,
    source_units_per_hour: u32,
}

/// The rates of language-model bots. Each prompt repeats the conversation.
pub(crate) const MODEL_RATES: SpendingRates = SpendingRates {
    unit_bytes: 20_000,
    chat_units_per_hour: 50,
    source_units_per_hour: 180,
};

/// The rates of translators, which get one message at a time.
pub(crate) const TRANSLATOR_RATES: SpendingRates = SpendingRates {
    unit_bytes: 250,
    chat_units_per_hour: 200,
    source_units_per_hour: 600,
};

/// The limit that forbids a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SpendingLimit {
    #[error("this chat has reached its hourly spending limit")]
    Chat,
    #[error("this visitor or their network has reached the hourly spending limit")]
    Source,
    #[error("the daily spending limit is reached (--spending-units-per-day)")]
    Day,
}

/// The chat whose visitor causes a call.
pub struct Spender {
    chat: ChatId,
    source: SpendingSource,
}

/// A gateway's visitors have no address, so each contact is a source of its own.
#[derive(Clone, PartialEq, Eq, Hash)]
enum SpendingSource {
    Address(u64),
    Contact(String),
    Chat(ChatId),
}

impl From<&Chat> for Spender {
    fn from(chat: &Chat) -> Self {
        let source = match chat.visit.source {
            0 if chat.visitor.is_empty() => SpendingSource::Chat(chat.id.clone()),
            0 => SpendingSource::Contact(chat.visitor.clone()),
            address => SpendingSource::Address(address),
        };

        Self {
            chat: chat.id.clone(),
            source,
        }
    }
}

/// The units that are left at one kind of service.
pub(crate) struct SpendingBudget {
    unit_bytes: usize,
    chats: RateLimiter<ChatId>,
    sources: RateLimiter<SpendingSource>,
    total: RateLimiter<()>,
}

impl SpendingBudget {
    pub(crate) fn new(rates: &SpendingRates, settings: &NodeSettings) -> Self {
        Self {
            unit_bytes: rates.unit_bytes,
            chats: RateLimiter::per_period(rates.chat_units_per_hour, HOUR),
            sources: RateLimiter::per_period(rates.source_units_per_hour, HOUR),
            total: RateLimiter::per_period(settings.access.spending_units_per_day, DAY),
        }
    }

    /// Pays for a call. The staff's calls have no spender, and count only towards the day.
    pub(crate) fn charge(
        &self,
        spender: Option<&Spender>,
        bytes: usize,
    ) -> Result<(), SpendingLimit> {
        let units = bytes.div_ceil(self.unit_bytes).max(1) as u32;
        let charged = self.take_units(spender, units);

        let result = match charged {
            Ok(()) => "allowed",
            Err(SpendingLimit::Chat) => "chat_limit",
            Err(SpendingLimit::Source) => "source_limit",
            Err(SpendingLimit::Day) => "daily_limit",
        };
        count_result(Operation::PaidCall, result);
        charged
    }

    /// Starts with the narrowest limit, so that a rejected flood takes nothing from others.
    fn take_units(&self, spender: Option<&Spender>, units: u32) -> Result<(), SpendingLimit> {
        if let Some(Spender { chat, source }) = spender {
            let taken = self.chats.take_tokens(chat.clone(), units);
            taken.map_err(|_| SpendingLimit::Chat)?;

            let taken = self.sources.take_tokens(source.clone(), units);
            taken.map_err(|_| SpendingLimit::Source)?;
        }

        let taken = self.total.take_tokens((), units);
        taken.map_err(|_| SpendingLimit::Day)
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;
    use tokio::time::advance;

    use super::*;

    fn build_budget(rates: &SpendingRates) -> SpendingBudget {
        let settings = NodeSettings::parse_from(["node", "--node-id=1", "--data-dir=data"]);
        SpendingBudget::new(rates, &settings)
    }

    fn build_spender(address: u64, chat: u64) -> Spender {
        Spender {
            chat: format!("c{address}-{chat}").into(),
            source: SpendingSource::Address(address),
        }
    }

    /// Calls until a limit is reached. Returns the number of calls, and the limit.
    fn flood(budget: &SpendingBudget, spender: &Spender, bytes: usize) -> (u32, SpendingLimit) {
        let mut calls = 0;
        loop {
            match budget.charge(Some(spender), bytes) {
                Ok(()) => calls += 1,
                Err(limit) => return (calls, limit),
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_translator_gets_few_calls_and_bytes_from_one_address() {
        for (bytes, of_chat, of_address) in [
            (1, 200, 600),
            (250, 200, 600),
            (251, 100, 300),
            (16_384, 3, 9),
        ] {
            let budget = build_budget(&TRANSLATOR_RATES);
            let floods = (0..10).map(|chat| flood(&budget, &build_spender(1, chat), bytes));
            let floods = Vec::from_iter(floods);

            assert_eq!(floods[0], (of_chat, SpendingLimit::Chat));
            assert_eq!(floods[9], (0, SpendingLimit::Source));
            assert_eq!(floods.iter().map(|flood| flood.0).sum::<u32>(), of_address);
            assert_eq!(budget.charge(Some(&build_spender(2, 0)), bytes), Ok(()));
            assert_eq!(budget.charge(None, bytes), Ok(()));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn many_addresses_stop_at_the_daily_limit() {
        let budget = build_budget(&MODEL_RATES);
        let floods = (1..=2_000).map(|address| flood(&budget, &build_spender(address, 0), 1).0);
        assert_eq!(floods.sum::<u32>(), 50_000);
        assert_eq!(budget.charge(None, 1), Err(SpendingLimit::Day));

        advance(HOUR).await;
        assert_eq!(budget.charge(None, 1), Ok(()));
    }

    /// Each hour has 500 chats of eight turns. Twenty of them come from one office.
    #[tokio::test(start_paused = true)]
    async fn a_busy_day_with_an_office_reaches_no_limit() {
        let budget = build_budget(&MODEL_RATES);
        for hour in 0..12 {
            for visitor in 1..=500 {
                let spender = build_spender(visitor.max(20), hour * 1_000 + visitor);
                assert!((0..8).all(|_| budget.charge(Some(&spender), 12_000).is_ok()));
            }
            advance(HOUR).await;
        }
    }
}
