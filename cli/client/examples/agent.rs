//! Accepts every offer, and answers each message.

use meridian_client::{AgentEvent, Client};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let id = std::env::args().nth(1).ok_or("give the agent's id")?;
    let mut agent = Client::from_env()?.sign_on(&id).await?;

    loop {
        match agent.next_event().await? {
            AgentEvent::Offer(offer) => {
                agent.accept(&offer).await?;
            }
            AgentEvent::Message { chat_id, entry } => {
                let reply = format!("You wrote: {}", entry.text);
                // The visitor may have left already.
                if let Err(error) = agent.send(&chat_id, &reply).await {
                    eprintln!("{error}");
                }
            }
            _ => {}
        }
    }
}
