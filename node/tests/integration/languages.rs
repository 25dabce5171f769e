//! Tests the default language order and the end of a shift on a real cluster.

use meridian_proto::livechat::v1::visitor_service_client::VisitorServiceClient;
use meridian_proto::livechat::v1::*;
use meridian_proto::time::ToMillis as _;
use tonic::transport::Channel;
use tonic::{Code, Streaming};

use crate::cluster::desktop::Desktop;
use crate::cluster::world::{always_open, apply_config, support_agent};
use crate::cluster::{Process, start_cluster, start_steady_cluster};

const HOUR_MS: i64 = 3_600_000;

/// Applies a team with default settings. Anna speaks Portuguese in `shifts`, Ben English always.
async fn apply_team(nodes: &[Process], shifts: &[(i64, i64)]) {
    let anna = Agent {
        schedule: "lisbon".into(),
        ..support_agent("anna", "r1", "pt-PT", 5)
    };
    let ben = support_agent("ben", "r2", "en", 5);

    let mut config = always_open(Queue::default(), vec![anna, ben]);
    let spans = shifts
        .iter()
        .map(|&(from, to)| UtcSpan::from_millis(from, to));
    config.schedules.push(Schedule {
        id: "lisbon".into(),
        spans: spans.collect(),
        ..Default::default()
    });
    apply_config(nodes, config).await;
}

async fn start_work(node: &Process, agent: &str) -> Desktop {
    let opened = Desktop::open_as(agent, &node.channel, 0, 20_000).await;
    let mut desktop = opened.expect("a session");
    desktop.set_available().await;
    desktop
}

fn build_request(accept_language: &str) -> StartChatRequest {
    StartChatRequest {
        request_id: accept_language.into(),
        visitor_id: accept_language.into(),
        queue_id: "support".into(),
        accept_language: accept_language.into(),
        ..Default::default()
    }
}

async fn start_chat(visitor: &mut VisitorServiceClient<Channel>, languages: &str) -> VisitorChat {
    let started = visitor.start_chat(build_request(languages)).await;
    started.expect("a chat").into_inner().chat.expect("present")
}

async fn wait_for_chat(
    updates: &mut Streaming<VisitorChat>,
    condition: fn(&VisitorChat) -> bool,
) -> VisitorChat {
    loop {
        let next = tokio::time::timeout(std::time::Duration::from_secs(60), updates.message());
        let chat = next.await.expect("an update").expect("an open stream");
        let chat = chat.expect("an open chat");
        if condition(&chat) {
            return chat;
        }
    }
}

/// Lists options as their language, whether it is available now, and its time or 0.
fn list_options(options: &[LanguageOption]) -> Vec<(&str, bool, i64)> {
    let options = options.iter();
    options
        .map(|o| (&*o.language, o.available_now, o.available_at.to_millis()))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn any_browser_reaches_an_english_speaker_and_is_told_so() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = start_steady_cluster(dir.path(), &[]).await;
    let monday = jiff::Timestamp::now().as_millisecond() + 60 * HOUR_MS;
    apply_team(&nodes, &[(monday, monday + HOUR_MS)]).await;
    let _ben = start_work(&nodes[0], "ben").await;
    let mut visitor = VisitorServiceClient::new(nodes[0].channel.clone());

    for languages in ["de-DE,de,en-US,en", "fr-FR"] {
        let chat = start_chat(&mut visitor, languages).await;
        assert_eq!((chat.phase(), &*chat.language), (ChatPhase::Offered, "en"));
        assert_eq!(chat.language_options, []);
    }

    let request = EstimateWaitRequest {
        chat: Some(build_request("pt-BR")),
        ..Default::default()
    };
    let estimate = visitor.estimate_wait(request).await.expect("an estimate");
    let estimate = estimate.into_inner();
    assert_eq!(estimate.language, "en");
    assert_eq!(
        list_options(&estimate.language_options),
        [("pt-PT", false, monday), ("en", true, 0)]
    );

    let patient = StartChatRequest {
        language_chosen: true,
        ..build_request("pt-BR")
    };
    let started = visitor.start_chat(patient).await.expect("a chat");
    let chat = started.into_inner().chat.expect("present");
    assert_eq!(chat.phase(), ChatPhase::Waiting);
    assert_eq!(chat.language_options, estimate.language_options);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_a_visitor_chooses_a_language_when_the_agent_goes_home() {
    let dir = tempfile::tempdir().expect("a directory");
    let nodes = start_cluster(dir.path()).await;
    let now = jiff::Timestamp::now().as_millisecond();
    let monday = now + 60 * HOUR_MS;
    let shifts = [(now - HOUR_MS, now + 15_000), (monday, monday + HOUR_MS)];
    apply_team(&nodes, &shifts).await;
    let mut anna = start_work(&nodes[0], "anna").await;
    let mut ben = start_work(&nodes[0], "ben").await;

    let mut visitor = VisitorServiceClient::new(nodes[1].channel.clone());
    let chat_id = start_chat(&mut visitor, "pt-BR").await.chat_id;
    assert_eq!(anna.accept_next().await, chat_id);
    let watch = WatchChatRequest {
        chat_id: chat_id.clone(),
    };
    let updates = visitor.watch_chat(watch).await.expect("a stream");
    let mut updates = updates.into_inner();

    let shift_end = anna.next_event(|event| match event {
        server_message::Event::State(state) if !state.on_shift => Some(()),
        _ => None,
    });
    shift_end.await.expect("the shift ends");
    anna.send_action(agent_action::Action::SignOff(SignOff {}))
        .await;

    let asked = wait_for_chat(&mut updates, |chat| chat.language_choice_needed).await;
    assert_eq!(asked.phase(), ChatPhase::Waiting);
    assert_eq!(
        list_options(&asked.language_options),
        [("pt-PT", false, monday), ("en", true, 0)]
    );

    let mut choice = ChooseLanguageRequest {
        request_id: "choice".into(),
        chat_id: chat_id.clone(),
        language: "english!".into(),
    };
    let rejected = visitor.choose_language(choice.clone()).await;
    let rejected = rejected.expect_err("it is no language tag");
    assert_eq!(rejected.code(), Code::InvalidArgument);
    assert!(rejected.message().starts_with("language:"), "{rejected}");

    choice.language = "en".into();
    visitor.choose_language(choice).await.expect("a choice");
    assert_eq!(ben.accept_next().await, chat_id);
    let served = wait_for_chat(&mut updates, |chat| chat.agent_name == "ben").await;
    assert_eq!(served.language, "en");
    assert!(!served.language_choice_needed && served.language_options.is_empty());
}
