//! Tests which callers learn of the people at work.

use super::*;

const ESTIMATE_WAIT: &str = "VisitorService/EstimateWait";

#[tokio::test(flavor = "multi_thread")]
async fn only_a_widget_with_show_team_names_the_people_at_work() {
    let site = Website::start(&[]).await;
    let mut browser = site.open_browser();
    let question = json!({"chat": {"queueId": "q"}});

    let _anna = site.fixture.log_in("anna").await;

    let shown = browser.call("embed/blog", ESTIMATE_WAIT, question.clone());
    let shown = shown.await;
    assert_eq!(shown["team"], json!([{"name": "anna"}]), "{shown}");

    let hidden = browser.call(SHOP, ESTIMATE_WAIT, question).await;
    assert!(hidden["availability"].is_string(), "{hidden}");
    assert!(hidden["team"].is_null(), "{hidden}");
}
