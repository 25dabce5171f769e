//! Tests the survey link of an email, and answers and reviews for chats in the archive.

use super::smtp::SmtpServer;
use super::*;
use crate::archive::{find_word, jump_ahead};

/// Words without repeats, so that RocksDB's compression leaves them readable.
const ERASED: &str = "Vn3QyL8dK5xR";
const KEPT: &str = "Gt6WcB2mH9sP";

/// Closes an answered chat, and returns it with the path of the survey in its transcript.
async fn mail_survey(f: &mut FilesFixture, smtp: &mut SmtpServer, name: &str) -> (String, String) {
    let address = format!("{name}@example.com");
    let chat = f.start_chat(name, &address).await;
    f.send_text(&chat, &f.as_anna(), "hello").await;
    f.close_chat(&chat).await;
    expect_json(f.email_transcript(&chat, &address).await);

    let text = text_of(&smtp.next_email().await["text"]);
    let link = text.lines().find(|line| line.contains("/survey?"));
    let path = link.and_then(|link| link.strip_prefix("https://chat.example.com"));
    (chat, path.expect(&text).to_owned())
}

async fn read_quality(f: &FilesFixture, node: usize, chat: &str) -> Value {
    let url = f.url(node, "/livechat.v1.QualityService/GetChatQuality");
    let request = json!({"chatId": chat}).to_string();

    wait_until("the node serves", async || {
        curl(&["--json", &request, &url]).await.status != 503
    })
    .await;
    curl(&["--json", &request, &url]).await.json()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_a_link_answers_a_packed_chat_for_seven_days_and_only_by_post() {
    let dir = tempfile::tempdir().unwrap();
    let mut smtp = SmtpServer::new(dir.path());
    smtp.listen("starttls", "smtp").await;
    let mut f = FilesFixture::start(dir.path(), &smtp.node_flags("smtp"), 86_400_000).await;
    let erased = mail_survey(&mut f, &mut smtp, "erased").await;
    let kept = mail_survey(&mut f, &mut smtp, "kept").await;
    jump_ahead(&mut f.nodes, 25).await;

    for ((chat, path), word) in [(&erased, ERASED), (&kept, KEPT)] {
        let quality = read_quality(&f, 2, chat).await;
        let url = f.url(2, path);
        let page = curl(&[&format!("{url}&score=5")]).await;
        assert!(page.body.contains("How did we do?"), "{page:?}");

        let forged = url.replace("msurvey.", "msurvey.A");
        assert_fails(curl(&["-d", "score=5", &forged]).await, 410, "has ended");
        assert_fails(curl(&["-d", "score=6", &url]).await, 400, "1 to 5");
        for form in [format!("score=1&comment={word}"), "score=5".to_owned()] {
            let page = curl(&["-H", "origin: null", "-d", &form, &url]).await;
            assert!(page.body.contains("Thank you!"), "{page:?}");
        }

        let review = json!({
            "chatId": chat, "agentId": "anna", "actor": "sam", "grades": vec!["GRADE_YES"; 5],
            "scorecardVersion": quality["scorecardVersion"], "summary": word,
        });
        f.call("QualityService/ReviewChat", review).await;
    }
    let erase = json!({"chatId": erased.0});
    f.call("PrivacyService/EraseVisitor", erase).await;
    assert!(!find_word(dir.path(), ERASED).is_empty());

    jump_ahead(&mut f.nodes, 8 * 24).await;
    for (node, process) in f.nodes.iter().enumerate() {
        let quality = read_quality(&f, node, &kept.0).await;
        assert_eq!(quality["answer"]["score"], 1);
        assert_eq!(quality["answer"]["comment"], KEPT);
        assert_eq!(quality["reviews"][0]["summary"], KEPT);

        let archive = dir.path().join(format!("{}/archive", process.id));
        assert!(!find_word(&archive, KEPT).is_empty());
    }
    assert_fails(curl(&[&f.url(0, &kept.1)]).await, 410, "has ended");
    wait_until("no file has the erased word", async || {
        find_word(dir.path(), ERASED).is_empty()
    })
    .await;
}
