//! Answers questions about orders, and hands all others to people.

use meridian_client::api::AfterTurn;
use meridian_client::{AgentEvent, Client};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let id = std::env::args().nth(1).ok_or("give the bot's id")?;
    let mut bot = Client::from_env()?.sign_on(&id).await?;

    loop {
        match bot.next_event().await? {
            AgentEvent::Offer(offer) => {
                bot.accept(&offer).await?;
            }
            AgentEvent::Turn(turn) => {
                let (text, then) = match turn.text.contains("order") {
                    true => ("Orders arrive within three days.", AfterTurn::Wait),
                    false => ("A colleague will help you.", AfterTurn::HandOver),
                };
                bot.answer(&turn, text, then).await?;
            }
            _ => {}
        }
    }
}
