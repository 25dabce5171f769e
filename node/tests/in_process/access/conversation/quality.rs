//! Tests the permissions and lists of surveys and reviews, for chats that have left the state.

use super::*;

const RATE: &str = "VisitorService/RateChat";
const GET: &str = "QualityService/GetChatQuality";
const LOW: &str = "QualityService/ListLowRatings";
const RESOLVE: &str = "QualityService/ResolveLowRating";
const REVIEW: &str = "QualityService/ReviewChat";
const REVIEWS: &str = "QualityService/ListReviews";
const FOLLOW_UP: &str = "ConversationService/FollowUpChat";
const DAY_MS: i64 = 86_400_000;

/// Lets Anna answer a chat, and closes it.
async fn serve_chat(fixture: &AuthFixture, anna: &mut AgentLogin, start: Value) -> JsonCaller {
    let visitor = fixture.open_chat(start).await;
    anna.accept_offer(fixture).await;

    let agent = fixture.chat_caller("agent", &visitor, anna.to_staff());
    agent.call_ok(SEND, message_body(1, &["hello"])).await;
    close_chat(&visitor).await;
    visitor
}

/// Returns the chat ids in a list of a response.
async fn list_ids(caller: &JsonCaller, method: &str, request: Value, list: &str) -> Vec<String> {
    let response = caller.call_ok(method, request).await;
    assert_eq!(response["status"]["complete"], true);

    let items = response[list].as_array().into_iter().flatten();
    let ids = items.map(|item| item["chatId"].as_str().unwrap().to_owned());
    ids.collect()
}

/// Returns the sample of the week in which the test's chats were taken.
async fn list_sample(caller: &JsonCaller) -> Vec<String> {
    let mut ids = Vec::new();
    for weeks_ago in [0, 1] {
        let request = json!({"weeksAgo": weeks_ago});
        ids.extend(list_ids(caller, "QualityService/ListReviewSample", request, "chats").await);
    }
    ids
}

/// Starts a node on which Anna serves `bank`, which asks NPS and has Sam as its only supervisor.
async fn start_bank() -> AuthFixture {
    let fixture = AuthFixture::new(&["--calls-per-second=1000"]).await;
    fixture.put_key("sam", AccessRole::Supervisor, "sam").await;
    fixture.put_key("sue", AccessRole::Supervisor, "sue").await;
    fixture.put_key("bruno", AccessRole::Agent, "bruno").await;
    // The chats of the sample must be in one week.
    let now = fixture.node.driver().now();
    fixture.skip_time(DAY_MS - now.as_millis() % DAY_MS).await;

    let put = json!({
        "workspace": {"name": "test", "reviewSampleSize": 1},
        "queues": [{"id": "bank", "supervisors": ["sam"], "survey": "QUEUE_SURVEY_NPS"}],
        "agents": [{
            "id": "anna", "name": "Anna", "region": "eu", "queues": ["bank"], "capacity": 1,
            "languages": [{"language": "en", "level": "LANGUAGE_LEVEL_NATIVE"}],
        }],
    });
    let operator = fixture.json_caller("operator", json!({"requestId": "bank"}));
    let apply = operator.call_ok("AdminService/ApplyConfiguration", json!({"put": put}));
    apply.await;
    fixture
}

#[tokio::test(flavor = "multi_thread")]
async fn ratings_and_reviews_reach_only_their_readers() {
    let fixture = start_bank().await;
    let [sam, sue, anna, bruno] =
        ["sam", "sue", "of-anna", "bruno"].map(|key| fixture.json_caller(key, json!({})));
    let mut login = fixture.log_in("anna").await;
    let start = json!({"queueId": "bank", "visitorId": "jo"});
    let first = serve_chat(&fixture, &mut login, start.clone()).await;
    let second = serve_chat(&fixture, &mut login, start).await;
    fixture.evict_closed_chats().await;
    let of_first = json!({"chatId": first.chat_id()});

    // Only the contact's first chat asks NPS. A retry is safe, and a second answer fails.
    let comment = "Rude about my card 4111111111111111";
    let nps = json!({"requestId": "r", "survey": "SURVEY_KIND_NPS", "comment": comment});
    assert_eq!(
        second.call_rejected(RATE, nps.clone()).await,
        "INVALID_FIELD"
    );
    first.call_ok(RATE, nps.clone()).await;
    let rated = first.call_ok(RATE, nps).await;
    assert_eq!(rated["chat"]["surveyAnswered"], true);
    let other = json!({"requestId": "s", "survey": "SURVEY_KIND_NPS", "rating": 9});
    assert_eq!(first.call_rejected(RATE, other).await, "CONFLICT");

    // The next morning, the rating waits for the queue's supervisor alone.
    fixture.skip_time(DAY_MS).await;
    let low = sam.call_ok(LOW, json!({})).await;
    let shown = low["ratings"][0]["answer"]["comment"].as_str().unwrap();
    assert!(
        shown.starts_with("Rude") && !shown.contains("41111"),
        "{low}"
    );
    assert!(list_ids(&sue, LOW, json!({}), "ratings").await.is_empty());
    assert_eq!(sue.call_rejected(GET, of_first.clone()).await, DENIED);
    assert_eq!(sue.call_rejected(RESOLVE, of_first.clone()).await, DENIED);

    // Showing the comment is audited.
    let auditor = fixture.json_caller("auditor", json!({}));
    let audit = auditor.call_ok("AccessService/ListAuditRecords", json!({}));
    let audit = audit.await.to_string();
    let action = format!("read excerpts of chats '{}'", first.chat_id());
    assert!(audit.contains(&action), "{audit}");

    // The sample has one of the two chats. The review of the other is hand-picked.
    let sample = list_sample(&sam).await;
    assert_eq!(sample.len(), 1);
    assert!(list_sample(&sue).await.is_empty());
    let version = sam.call_ok(GET, of_first.clone()).await["scorecardVersion"].take();
    let ids = [first.chat_id(), second.chat_id()];
    for id in &ids {
        let mut review = json!({
            "chatId": id, "agentId": "anna", "scorecardVersion": "old", "summary": "confidential",
            "grades": ["GRADE_YES", "GRADE_PARTLY", "GRADE_NO", "GRADE_NOT_APPLICABLE", "GRADE_YES"],
            "comments": [{"number": 3, "text": "confidential"}],
        });
        assert_eq!(sam.call_rejected(REVIEW, review.clone()).await, "CONFLICT");
        review["scorecardVersion"] = version.clone();
        assert_eq!(sue.call_rejected(REVIEW, review.clone()).await, DENIED);

        // Concurrent changes of one record are all kept, and a repeated one counts once.
        let (saved, _, _) = tokio::join!(
            sam.call_ok(REVIEW, review.clone()),
            sam.call_ok(REVIEW, review),
            sam.call_ok(RESOLVE, of_first.clone()),
        );
        assert_eq!(saved["reviews"][0]["score"], 61);
        assert_eq!(saved["reviews"][0]["handPicked"] == true, *id != sample[0]);
    }
    let quality = sam.call_ok(GET, of_first.clone()).await;
    assert_eq!(quality["resolvedBy"], "sam");
    assert_eq!(quality["reviews"].as_array().unwrap().len(), 1);
    assert!(list_ids(&sam, LOW, json!({}), "ratings").await.is_empty());

    let audit = auditor.call_ok("AccessService/ListAuditRecords", json!({}));
    let records = audit.await["records"].take();
    for action in ["reviewed 'anna' in", "resolved the low rating of"] {
        let action = format!("{action} chat '{}'", first.chat_id());
        let mut records = records.as_array().unwrap().iter();
        let record = records.find(|record| record["action"] == action);
        assert_eq!(record.expect(&action)["actor"], "supervisor:sam");
    }

    let of_anna = json!({"agentId": "anna"});
    for reader in [&anna, &sam] {
        let listed = list_ids(reader, REVIEWS, of_anna.clone(), "reviews").await;
        assert_eq!(listed, [second.chat_id(), first.chat_id()]);
    }
    for (reader, agent) in [(&sue, "anna"), (&sue, ""), (&bruno, "bruno")] {
        let listed = list_ids(reader, REVIEWS, json!({"agentId": agent}), "reviews");
        assert!(listed.await.is_empty());
    }
    assert_eq!(bruno.call_rejected(REVIEWS, of_anna.clone()).await, DENIED);
    assert_eq!(
        bruno.call_rejected(REVIEWS, json!({})).await,
        "INVALID_FIELD"
    );
    assert_eq!(first.call_rejected(GET, json!({})).await, DENIED);
    let messages = first.call_ok(MESSAGES, json!({})).await.to_string();
    assert!(messages.contains("hello") && !messages.contains("confidential"));

    // An erasure hides the review at once, and a survey ends after seven days.
    let operator = fixture.json_caller("operator", of_first);
    let erase = operator.call_ok("PrivacyService/EraseVisitor", json!({}));
    erase.await;
    let listed = list_ids(&anna, REVIEWS, of_anna, "reviews").await;
    assert_eq!(listed, [second.chat_id()]);
    fixture.skip_time(6 * DAY_MS).await;
    let late = json!({"requestId": "t", "rating": 5});
    assert_eq!(second.call_rejected(RATE, late).await, "CONFLICT");
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_supervisors_follow_up_resolves_a_low_rating() {
    let fixture = start_bank().await;
    let mut login = fixture.log_in("anna").await;
    let start = json!({"queueId": "bank", "visitorId": "jo"});
    let visitor = serve_chat(&fixture, &mut login, start).await;
    let rating = json!({"requestId": "r", "survey": "SURVEY_KIND_NPS"});
    visitor.call_ok(RATE, rating).await;
    let [sam, sue] = ["sam", "sue"].map(|key| fixture.chat_caller(key, &visitor, json!({})));
    let anna = fixture.chat_caller("of-anna", &visitor, login.to_staff());
    let lists = fixture.json_caller("sam", json!({}));
    let message = json!({
        "requestId": "f",
        "text": "Sorry about **4111111111111111**",
        "format": "TEXT_FORMAT_MARKDOWN",
    });
    let dry_run = json!({"requestId": "d", "dryRun": true});

    // A dry run starts nothing, and this visitor has no widget, address or messenger.
    assert_eq!(sue.call_rejected(FOLLOW_UP, message.clone()).await, DENIED);
    assert_eq!(sam.call_ok(FOLLOW_UP, dry_run.clone()).await, json!({}));

    let blank = json!({"requestId": "b", "text": " \n "});
    assert_eq!(sam.call_rejected(FOLLOW_UP, blank).await, "INVALID_FIELD");

    // A retry gets the same chat, and a second follow-up must wait for its close.
    let first = anna.call_ok(FOLLOW_UP, message.clone()).await;
    assert_eq!(anna.call_ok(FOLLOW_UP, message.clone()).await, first);
    assert_eq!(sam.call_rejected(FOLLOW_UP, dry_run).await, "CONFLICT");
    assert_eq!(list_ids(&lists, LOW, json!({}), "ratings").await.len(), 1);
    let close = json!({"requestId": "c", "supervisorId": "sam", "chatId": first["chatId"]});
    lists.call_ok("SupervisorService/CloseChat", close).await;

    // The rated chat has left the state by now.
    fixture.evict_closed_chats().await;
    let second = sam.call_ok(FOLLOW_UP, message).await;
    assert!(list_ids(&lists, LOW, json!({}), "ratings").await.is_empty());
    let of_second = json!({"chatId": second["chatId"]});
    let explained = lists.call_ok("SupervisorService/ExplainChat", of_second.clone());
    let chat = explained.await["chat"].take();
    assert_eq!(chat["phase"], "CHAT_PHASE_PENDING");
    assert_eq!(chat["previousChatId"], visitor.chat_id().as_str());
    let messages = sam.call_ok(MESSAGES, of_second).await;
    assert_eq!(
        messages["entries"][0]["text"],
        "Sorry about ************1111"
    );
    let bold = json!([{"start": 12, "end": 28, "style": "SPAN_STYLE_BOLD"}]);
    assert_eq!(messages["entries"][0]["spans"], bold);

    let auditor = fixture.json_caller("auditor", json!({}));
    let audit = auditor.call_ok("AccessService/ListAuditRecords", json!({}));
    let records = audit.await["records"].take();
    let action = format!("followed up chat '{}'", visitor.chat_id());
    for actor in ["agent:anna", "supervisor:sam"] {
        let mut records = records.as_array().unwrap().iter();
        assert!(records.any(|record| record["action"] == action && record["actor"] == actor));
    }
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follow_up_never_goes_to_a_changed_address() {
    let fixture = start_bank().await;
    let mut login = fixture.log_in("anna").await;
    let mut chats = Vec::new();
    for email in ["jo@example.com", "kim@example.com"] {
        let start =
            json!({"queueId": "bank", "visitorId": "jo", "contactDetails": {"email": email}});
        let visitor = serve_chat(&fixture, &mut login, start).await;
        chats.push(fixture.chat_caller("sam", &visitor, json!({})));
    }

    let dry_run = json!({"requestId": "d", "dryRun": true});
    let reason = chats[0].call_rejected(FOLLOW_UP, dry_run.clone()).await;
    assert_eq!(reason, "INVALID_FIELD");
    chats[1].call_ok(FOLLOW_UP, dry_run).await;
    fixture.node.stop().await;
}
