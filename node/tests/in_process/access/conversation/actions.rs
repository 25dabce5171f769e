//! Tests the permissions that a staff stream states.

use super::*;

const NONE: ChatPermissions = ChatPermissions {
    send_messages: false,
    add_notes: false,
    remove_own_messages: false,
    remove_any_message: false,
    set_tags: false,
    block_visitor: false,
    resume_chat: false,
    take_chat: false,
    postpone_handover: false,
};
const COLLEAGUE: ChatPermissions = ChatPermissions {
    add_notes: true,
    ..NONE
};
const ADVISER: ChatPermissions = ChatPermissions {
    remove_own_messages: true,
    ..COLLEAGUE
};
const LAST_OWNER: ChatPermissions = ChatPermissions {
    add_notes: true,
    set_tags: true,
    block_visitor: true,
    ..NONE
};
const OWNER: ChatPermissions = ChatPermissions {
    send_messages: true,
    remove_own_messages: true,
    remove_any_message: true,
    postpone_handover: true,
    ..LAST_OWNER
};

/// Reads updates until one has these permissions. Every update must state some.
async fn wait_permissions(stream: &mut Streaming<StaffUpdate>, expected: ChatPermissions) {
    read_until(stream, |update| {
        (update.permissions.expect("permissions") == expected).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agents_permissions_follow_the_chat() {
    let fixture = AuthFixture::new(&[]).await;
    let visitor = fixture.open_chat(json!({})).await;
    let id = visitor.chat_id();
    let mut anna = fixture.log_in("anna").await;
    let watch = async |agent| {
        let opened = fixture.watch_as_agent(agent, &[&visitor]).await;
        opened.expect("a stream")
    };
    let mut owner = watch("anna").await;
    wait_permissions(&mut owner, COLLEAGUE).await;
    anna.accept_offer(&fixture).await;
    wait_permissions(&mut owner, OWNER).await;

    let mut bruno = fixture.log_in("bruno").await;
    let consult =
        json!({"chatId": id, "purpose": "ASSIST_PURPOSE_CONSULT", "to": {"agentId": "bruno"}});
    anna.perform_action(&fixture, json!({"requestAssist": consult}))
        .await;
    let assist = bruno.accept_offer(&fixture).await;
    let mut adviser = watch("bruno").await;
    wait_permissions(&mut adviser, ADVISER).await;
    bruno
        .perform_action(&fixture, json!({"endChat": {"chatId": assist.chat_id}}))
        .await;
    wait_permissions(&mut adviser, NONE).await;

    let pending = ChatPermissions {
        resume_chat: true,
        take_chat: true,
        ..LAST_OWNER
    };
    let postponed = ChatPermissions {
        postpone_handover: false,
        ..OWNER
    };
    for (action, expected) in [
        ("postponeHandover", postponed),
        ("setPending", pending),
        ("resumeChat", OWNER),
        ("endChat", LAST_OWNER),
    ] {
        anna.perform_action(&fixture, json!({action: {"chatId": id}}))
            .await;
        wait_permissions(&mut owner, expected).await;
    }

    fixture.evict_closed_chats().await;
    wait_permissions(&mut watch("anna").await, NONE).await;
    fixture.node.stop().await;
}
