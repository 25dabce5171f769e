//! Asks a question, prints the answer, and leaves.

use meridian_client::{Client, api};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::from_env()?;
    let request = api::StartChatRequest {
        queue_id: "support".to_owned(),
        topic: "Where is my order?".to_owned(),
        ..Default::default()
    };
    let mut visitor = client.start_chat(request).await?;

    if let Some(answer) = visitor.next_message().await? {
        println!("{}", answer.text);
        visitor.send("Thank you!").await?;
    }
    Ok(visitor.leave().await?)
}
