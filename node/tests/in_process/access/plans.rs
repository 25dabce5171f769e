//! Tests the turns, the process and the rights of plans on a node.
#![cfg(target_os = "linux")]

use std::os::unix::fs::symlink;
use std::path::PathBuf;

use meridian_proto::livechat::v1::plan_service_client::PlanServiceClient;
use tonic::Streaming;

use super::*;

/// The key of Sara, who supervises `sales`, but not `q`.
const SARA: &str = "of-sara";
const REAL_PROGRAM: &str = env!("CARGO_BIN_EXE_meridian-node");
const HOLDING_PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/support/held-plan.sh");
const LARGE_PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/support/large-plans.sh");

type Responses = Streaming<RunPlanResponse>;

/// A node with two queues, whose plans run a chosen program.
struct PlanFixture {
    auth: AuthFixture,
    /// The link to that program.
    link: PathBuf,
}

impl PlanFixture {
    async fn new(program: &str) -> Self {
        let auth = AuthFixture::new(&[]).await;
        let link = auth._dir.path().join("meridian-node");
        symlink(program, &link).expect("a link");
        symlink(REAL_PROGRAM, link.with_extension("real")).expect("a link");
        auth.put_key(SARA, AccessRole::Supervisor, "sara").await;

        let ines = Agent {
            id: "ines".into(),
            name: "Ines".into(),
            region: "eu".into(),
            languages: vec![SpokenLanguage {
                language: "pt".into(),
                level: LanguageLevel::Native.into(),
            }],
            queues: vec!["sales".into()],
            capacity: 1,
            ..Default::default()
        };
        let apply = ApplyConfigurationRequest {
            request_id: "queues".into(),
            put: Some(Configuration {
                queues: vec![build_queue("q", "boss"), build_queue("sales", "sara")],
                agents: vec![ines],
                ..Default::default()
            }),
            ..Default::default()
        };
        let mut admin = AdminServiceClient::new(auth.channel.clone());
        let applied = admin.apply_configuration(with_token(apply, Some("operator")));
        applied.await.expect("a configuration");
        Self { auth, link }
    }

    async fn call_plan(&self, key: &str, request: RunPlanRequest) -> Result<Responses, Status> {
        let mut client = PlanServiceClient::new(self.auth.channel.clone());
        let response = client.run_plan(with_token(request, Some(key))).await?;
        Ok(response.into_inner())
    }

    async fn start_plan(&self, key: &str) -> Responses {
        let call = self.call_plan(key, RunPlanRequest::default());
        call.await.expect("a plan")
    }

    /// Returns the ids of all held processes so far.
    fn list_processes(&self) -> Vec<String> {
        let ids = std::fs::read_to_string(self.link.with_extension("ids"));
        ids.unwrap_or_default().lines().map(String::from).collect()
    }

    /// Waits for the held process with this position, and returns its id.
    async fn wait_process(&self, position: usize) -> String {
        let has_started = async || self.list_processes().len() > position;
        wait_until("a plan starts", has_started).await;
        self.list_processes().remove(position)
    }

    fn read_setup(&self, id: &str) -> PlanSetup {
        let input = std::fs::read(self.link.with_extension(format!("{id}.input")));
        let input = input.expect("the input");
        let length = u32::from_be_bytes([input[0], input[1], input[2], input[3]]);
        PlanSetup::decode(&input[4..4 + length as usize]).expect("a setup")
    }
}

fn build_queue(id: &str, supervisor: &str) -> Queue {
    Queue {
        id: id.into(),
        supervisors: vec![supervisor.into()],
        ..Default::default()
    }
}

fn rename_queue(id: &str, supervisor: &str) -> Option<SettingsEdit> {
    let [before, after] = ["", "Renamed"].map(|name| Configuration {
        queues: vec![Queue {
            name: name.into(),
            ..build_queue(id, supervisor)
        }],
        ..Default::default()
    });
    Some(SettingsEdit {
        before: Some(before),
        after: Some(after),
    })
}

/// Returns the niceness of a process, or `None` if it has ended.
fn read_niceness(id: &str) -> Option<i32> {
    let stat = std::fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
    let fields = Vec::from_iter(stat.rsplit_once(") ")?.1.split(' '));
    fields[16].parse().ok().filter(|_| fields[0] != "Z")
}

async fn wait_killed(id: &str) {
    wait_until("the process ends", async || read_niceness(id).is_none()).await;
}

async fn read_response(responses: &mut Responses) -> RunPlanResponse {
    let response = timeout(TIMEOUT, responses.message()).await;
    let response = response.expect("in time").expect("no error");
    response.expect("a response")
}

async fn read_problem(responses: &mut Responses) -> PlanProblem {
    loop {
        let plan = read_response(responses).await.plan.expect("a plan");
        if let Some(problem) = plan.problem {
            return problem;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn plans_take_turns_at_the_lowest_priority_and_end_with_their_calls() {
    let fixture = PlanFixture::new(HOLDING_PROGRAM).await;
    let mut first = fixture.start_plan("operator").await;
    let first_id = fixture.wait_process(0).await;
    let is_lowest = async || read_niceness(&first_id) == Some(19);
    wait_until("the plan has the lowest priority", is_lowest).await;

    // Another person waits, and chats go on.
    let mut second = fixture.start_plan(SARA).await;
    assert!(!read_response(&mut second).await.waiting);
    assert!(read_response(&mut second).await.waiting);
    let chat = with_token(chat_request("meanwhile"), Some("visitor"));
    let mut visitor = fixture.auth.visitor();
    visitor.start_chat(chat).await.expect("a chat");

    // A stream that reconnects neither starts nor replaces a plan.
    let request = RunPlanRequest {
        reconnecting: true,
        ..Default::default()
    };
    let mut again = fixture.call_plan("operator", request).await.unwrap();
    let problem = read_problem(&mut again).await;
    assert_eq!(problem.kind(), PlanProblemKind::Interrupted);
    assert_eq!(read_niceness(&first_id), Some(19));
    assert_eq!(fixture.list_processes().len(), 1);

    // A person's new plan replaces their old one, and waits behind the others.
    let _third = fixture.start_plan("operator").await;
    let problem = read_problem(&mut first).await;
    assert_eq!(problem.kind(), PlanProblemKind::Replaced);
    wait_killed(&first_id).await;
    let second_id = fixture.wait_process(1).await;
    assert_eq!(fixture.read_setup(&second_id).queue_ids, ["sales"]);
    assert!(!read_response(&mut second).await.waiting);

    drop(second);
    wait_killed(&second_id).await;

    let third_id = fixture.wait_process(2).await;
    fixture.auth.node.stop().await;
    wait_killed(&third_id).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_does_not_read_blocks_no_other_plan() {
    let fixture = PlanFixture::new(LARGE_PROGRAM).await;
    let unread = fixture.start_plan("operator").await;
    fixture.wait_process(0).await;

    let next = fixture.start_plan(SARA).await;
    fixture.wait_process(1).await;

    drop((unread, next));
    fixture.auth.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_supervisor_plans_only_for_their_queues_and_people() {
    let fixture = PlanFixture::new(HOLDING_PROGRAM).await;
    let moved = StaffingChange {
        people: vec![StaffingPerson {
            agent_id: "anna".into(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let forbidden = [
        RunPlanRequest {
            queue_ids: vec!["sales".into(), "q".into()],
            ..Default::default()
        },
        RunPlanRequest {
            edit: rename_queue("q", "boss"),
            ..Default::default()
        },
        RunPlanRequest {
            staffing: Some(StaffingQuestion {
                chosen: Some(ChosenChanges {
                    changes: vec![moved],
                }),
                ..Default::default()
            }),
            ..Default::default()
        },
    ];
    for request in forbidden {
        let answer = fixture.call_plan(SARA, request.clone()).await;
        assert_eq!(error_code(answer), Code::PermissionDenied, "{request:?}");
    }

    // An empty list of queues would mean all of them.
    let auth = &fixture.auth;
    auth.put_key("of-sam", AccessRole::Supervisor, "sam").await;
    let answer = fixture.call_plan("of-sam", RunPlanRequest::default()).await;
    assert_eq!(error_code(answer), Code::PermissionDenied);

    let request = RunPlanRequest {
        edit: rename_queue("sales", "sara"),
        volumes_csv: "\n".repeat(512 << 10),
        ..Default::default()
    };
    let _responses = fixture.call_plan(SARA, request).await.expect("a plan");
    let setup = fixture.read_setup(&fixture.wait_process(0).await);
    assert_eq!(setup.queue_ids, ["sales"]);
    assert_eq!(setup.fixed_agent_ids, ["anna", "bruno"]);
    assert_eq!(setup.volumes_csv.len(), 512 << 10);
    let put = setup.change.and_then(|change| change.put);
    assert_eq!(put.expect("a change").queues[0].name, "Renamed");
    fixture.auth.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_problems_of_the_process_arrive_typed() {
    let fixture = PlanFixture::new(REAL_PROGRAM).await;

    // The process accepts the edit, and only then finds the history too short.
    let edited = RunPlanRequest {
        edit: rename_queue("sales", "sara"),
        ..Default::default()
    };
    let mut responses = fixture.call_plan(SARA, edited).await.expect("a plan");
    let problem = read_problem(&mut responses).await;
    assert_eq!(problem.kind(), PlanProblemKind::ShortHistory, "{problem:?}");
    assert_eq!(problem.values[0], "0");

    let malformed = RunPlanRequest {
        volumes_csv: "no volumes".into(),
        ..Default::default()
    };
    let mut responses = fixture.call_plan(SARA, malformed).await.expect("a plan");
    let problem = read_problem(&mut responses).await;
    assert_eq!(problem.kind(), PlanProblemKind::InvalidVolumes);
    fixture.auth.node.stop().await;
}
