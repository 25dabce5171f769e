//! Tests uploads, downloads and the deletion of files.

use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::*;

/// The antivirus test file, in halves so that scanners leave this source alone.
const EICAR: [&str; 2] = [
    r"X5O!P%@AP[4\PZX54(P^)7CC)7}$EICAR-STANDARD",
    "-ANTIVIRUS-TEST-FILE!$H+H*",
];
const SCANNER: &str =
    "case $(cat) in *EICAR-STANDARD*) exit 1;; *crash*) kill -9 $$;; *error*) exit 2;; esac";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_a_file_reaches_only_its_chat_and_within_limits() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["--attachments-per-chat=2", "3:--require-auth"].map(String::from);
    let mut f = FilesFixture::start(dir.path(), &flags, 0).await;
    let (chat, other) = (f.start_chat("v1", "").await, f.start_chat("v2", "").await);
    let content = "GIF89a....".repeat(2_000_000);
    let number = f.send_file(&chat, "bl%C3%A5%22.gif", &content).await;
    let query = format!("chat_id={chat}&number={number}");
    let got = f.download_file(&format!("{query}&agent_id=anna")).await;
    assert!(got.body == content, "{}", got.head);
    for header in [
        "content-type: image/gif",
        "content-disposition: attachment; filename=\"bl__.gif\"; filename*=utf-8''bl%c3%a5%22.gif",
        "content-security-policy: default-src 'none'; sandbox",
        "x-content-type-options: nosniff",
        "cache-control: no-store",
    ] {
        assert!(got.head.contains(header), "{}", got.head);
    }

    let named = format!("chat_id={chat}&name=a.txt");
    let mut tokens = Vec::new();
    for chat in [&chat, &other] {
        let issued = f
            .call("VisitorService/IssueToken", json!({"chatId": chat}))
            .await;
        tokens.push(format!(
            "authorization: Bearer {}",
            text_of(&issued["token"])
        ));
    }
    let (own, foreign) = (tokens[0].as_str(), tokens[1].as_str());
    for (query, method) in [(&query, "-XGET"), (&named, "-dhello")] {
        for (headers, more, status) in [
            (["x:", "x:"], "", 401),
            ([foreign, "x:"], "", 403),
            ([own, "origin: https://evil.example"], "", 403),
            ([own, "x:"], "&staff=true", 403),
            ([own, "x:"], "&id=1", 400),
            ([own, "content-type: application/json"], "", 200),
        ] {
            let url = f.url(2, &format!("/attachments?{query}{more}"));
            let got = curl(&[method, "-H", headers[0], "-H", headers[1], &url]).await;
            assert_eq!(got.status, status, "{method} {headers:?} {more}");
        }
    }

    let url = f.url(0, &format!("/attachments?{named}"));
    assert_fails(curl(&["-XDELETE", &url]).await, 405, "GET, POST");
    assert_fails(
        curl(&["-d", "", "-Hcontent-length: 20000001", &url]).await,
        400,
        "1 to 20000000",
    );
    assert_fails(
        curl(&["-dx", "-Htransfer-encoding: chunked", &url]).await,
        400,
        "content-length",
    );
    assert_fails(
        f.upload_file(&format!("{named}.html"), "x").await,
        400,
        "not allowed",
    );
    assert_fails(f.upload_file(&named, "third").await, 429, "limit of 2");
    let by_anna = format!("{named}&agent_id=anna&epoch={}", f.anna.epoch);
    assert_fails(
        f.upload_file(&format!("{by_anna}9"), "x").await,
        409,
        "SESSION_FENCED",
    );
    let upload = expect_json(f.upload_file(&by_anna, "hers").await);
    let digest: String = Sha256::digest("hers")
        .iter()
        .map(|b| format!("{b:02x}"))
        .collect();
    assert_eq!(upload["attachment"]["sha256"], digest);
    for (chat, staff) in [(&other, f.as_anna()), (&chat, VISITOR)] {
        let messages = json!([{"attachmentReceipt": upload["receipt"]}]);
        assert_fails(
            f.try_send(chat, &staff, false, messages).await,
            400,
            "attachment_receipt",
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_arrives_whatever_its_name() {
    let dir = tempfile::tempdir().unwrap();
    let mut f = FilesFixture::start(dir.path(), &[], 0).await;
    let chat = f.start_chat("v1", "").await;
    // The photo's extension is appended to a name that just fits.
    let full = "a".repeat(255);
    let long = format!("{}.txt", "%E5%86%99".repeat(200));

    for (name, content, end) in [
        (full.as_str(), "GIF89a", "aaa.gif"),
        (long.as_str(), "Hello", "%e5%86%99.txt"),
        ("a%2Fb%0A.txt", "Hello", "''a_b%20.txt"),
        ("", "GIF89a", "''file.gif"),
    ] {
        let number = f.send_file(&chat, name, content).await;
        let query = format!("chat_id={chat}&number={number}");
        let got = f.download_file(&query).await;
        assert!(got.head.contains(end), "{}", got.head);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cut_infected_and_unscanned_files_never_arrive() {
    let dir = tempfile::tempdir().unwrap();
    let scanner = dir.path().join("scan.sh");
    std::fs::write(&scanner, SCANNER).unwrap();
    let flags = [format!("--attachment-scanner=sh {}", scanner.display())];
    let mut f = FilesFixture::start(dir.path(), &flags, 0).await;
    let chat = f.start_chat("v1", "").await;
    let named = format!("chat_id={chat}&name=a.txt");

    let mut socket = TcpStream::connect(f.nodes[0].listen).await.unwrap();
    let head =
        format!("POST /attachments?{named} HTTP/1.1\r\nhost: localhost\r\ncontent-length: 8");
    socket
        .write_all(format!("{head}\r\n\r\nhalf").as_bytes())
        .await
        .unwrap();
    socket.shutdown().await.unwrap();
    let mut response = String::new();
    socket.read_to_string(&mut response).await.unwrap();
    assert!(response.contains("4 of 8 bytes arrived"), "{response}");
    let unbacked = json!([{"text": "see the file", "attachmentReceipt": "mfile.half"}]);
    assert_fails(
        f.try_send(&chat, &VISITOR, false, unbacked).await,
        400,
        "upload the file again",
    );

    for content in ["crash", "error"] {
        assert_fails(
            f.upload_file(&named, content).await,
            503,
            "cannot be scanned",
        );
    }
    assert_eq!(f.send_file(&chat, "eicar.txt", &EICAR.concat()).await, 3);
    assert_eq!(f.list_store("chats").len(), 0);
    assert_fails(
        f.download_file(&format!("chat_id={chat}&number=3&agent_id=anna"))
            .await,
        400,
        "blocked",
    );
    f.send_file(&chat, "fine.txt", "fine").await;
    for staff in [VISITOR, f.as_anna()] {
        let request = json!({"chatId": chat, "staff": staff});
        let entries = f.call("ConversationService/ListMessages", request).await["entries"].take();
        assert_eq!(entries[2]["attachment"]["verdict"], "SCAN_VERDICT_BLOCKED");
        assert_eq!(entries[3]["attachment"]["verdict"], "SCAN_VERDICT_CLEAN");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_removal_and_sweeps_delete_only_unused_files() {
    let dir = tempfile::tempdir().unwrap();
    let mut f = FilesFixture::start(dir.path(), &["--attachment-sweep-seconds=1".into()], 0).await;
    let (chat, open) = (f.start_chat("v1", "").await, f.start_chat("v2", "").await);
    let read_store = || {
        let files = f.list_store("chats").into_iter();
        let mut contents: Vec<_> = files.flat_map(std::fs::read_to_string).collect();
        contents.sort();
        contents
    };
    f.send_file(&chat, "a.txt", "sent").await;
    let number = f.send_file(&chat, "a.txt", "removed").await;
    f.call(
        "ConversationService/RemoveMessage",
        json!({"chatId": chat, "number": number}),
    )
    .await;
    assert_eq!(read_store(), ["sent"]);
    assert_eq!(
        f.download_file(&format!("chat_id={chat}&number={number}"))
            .await
            .status,
        404
    );

    let by_anna = format!(
        "chat_id={chat}&name=a.txt&internal=true&agent_id=anna&epoch={}",
        f.anna.epoch
    );
    let upload = expect_json(f.upload_file(&by_anna, "note").await);
    let note = json!([{"attachmentReceipt": upload["receipt"]}]);
    expect_json(f.try_send(&chat, &f.as_anna(), true, note).await);
    for (chat, content) in [(&chat, "unsent"), (&open, "pending")] {
        expect_json(
            f.upload_file(&format!("chat_id={chat}&name=a.txt"), content)
                .await,
        );
    }
    f.close_chat(&chat).await;
    // The second node checks an upload against its own replica, so it must catch up first.
    let read = json!({"chatId": chat, "consistency": "CONSISTENCY_LINEARIZABLE"});
    let url = f.url(1, "/livechat.v1.SupervisorService/GetChat");
    expect_json(curl(&["--json", &read.to_string(), &url]).await);
    let by_visitor = format!("chat_id={chat}&name=a.txt");
    assert_fails(f.upload_file(&by_visitor, "late").await, 400, "CHAT_CLOSED");
    // Retention leaves such a folder behind.
    let expired = dir.path().join("expired");
    std::fs::create_dir(&expired).unwrap();
    std::fs::write(expired.join("visitor-1"), "expired").unwrap();
    std::fs::rename(expired, dir.path().join("store/chats/expired")).unwrap();
    wait_until("the sweep", async || {
        read_store() == ["note", "pending", "sent"]
    })
    .await;

    // An empty cluster of the same members knows none of the chats, and must not sweep.
    let members = f.nodes.iter().map(|node| {
        json!({"nodeId": node.id, "regionId": format!("r{}", node.id), "peerAddress": node.peer_listen})
});
    let members: Vec<_> = members.collect();
    f.nodes.iter_mut().for_each(Process::kill);
    for node in &mut f.nodes {
        std::fs::remove_dir_all(dir.path().join(node.id.to_string())).unwrap();
        node.restart();
        wait_until("the node answers", async || node.status().await.is_some()).await;
    }
    f.call(
        "AdminService/InitializeCluster",
        json!({"members": members}),
    )
    .await;
    crate::cluster::world::apply_anna_config(&f.nodes).await;
    f.wait_logged("the store also has clusters/").await;
    assert_eq!(f.list_store("chats").len(), 3);
    assert!(f.read_findings().await.contains("another cluster has used"));
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_finds_a_separate_or_broken_store_and_a_missing_smtp_server() {
    let dir = tempfile::tempdir().unwrap();
    let flags = [
        "3:--smtp=smtp://127.0.0.1:1",
        "3:--email-from=help@example.com",
        "3:--public-url=https://chat.example.com",
    ];
    let mut f = FilesFixture::start(dir.path(), &flags.map(str::to_owned), 1_000).await;
    wait_until("doctor reports the nodes without SMTP", async || {
        f.read_findings().await.contains("no SMTP server")
    })
    .await;
    let findings = f.read_findings().await;
    assert!(!findings.contains("not share"), "{findings}");
    let chat = f.start_chat("v1", "").await;

    f.nodes[0].kill();
    *f.nodes[0].arguments.last_mut().unwrap() += "-own";
    f.nodes[0].restart();
    wait_until("the node answers", async || {
        f.nodes[0].status().await.is_some()
    })
    .await;
    wait_until("doctor reports both peers", async || {
        f.read_findings()
            .await
            .matches("does not share the attachment store of node 1")
            .count()
            == 2
    })
    .await;

    f.nodes[0].kill();
    *f.nodes[0].arguments.last_mut().unwrap() = "--attachments=/dev/null/store".into();
    f.nodes[0].restart();
    f.wait_logged("the attachment store failed").await;
    assert!(
        f.read_findings()
            .await
            .contains("its attachment store fails")
    );
    let url = f.url(0, &format!("/attachments?chat_id={chat}&name=a.txt"));
    assert_fails(curl(&["-dx", &url]).await, 503, "FILES_UNAVAILABLE");
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_deletes_files_and_ends_links_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let mut f = FilesFixture::start(dir.path(), &[], 0).await;
    let (erased, kept) = (f.start_chat("v1", "").await, f.start_chat("v2", "").await);
    f.send_file(&erased, "a.txt", "erased").await;
    f.send_file(&kept, "a.txt", "kept").await;
    let link = f
        .call(
            "FileService/CreateTranscriptLink",
            json!({"chatId": erased}),
        )
        .await;
    f.call("PrivacyService/EraseVisitor", json!({"visitorId": "v1"}))
        .await;
    let left = f
        .list_store("chats")
        .into_iter()
        .flat_map(std::fs::read_to_string);
    assert_eq!(left.collect::<Vec<_>>(), ["kept"]);
    assert_eq!(f.follow_link(&text_of(&link["url"])).await.status, 401);
}
