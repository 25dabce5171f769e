//! Lists the commands whose fields have the same names in the core and in the log.

/// Matches every command: those of this table, and the others with the given arms.
///
/// A row names a variant, its message in the log, and its fields. A field in brackets is one that
/// only other commands with that message use.
macro_rules! match_command {
    ($direction:ident $value:ident { $($arms:tt)* }) => {
        expand_command_table! {
            $direction $value { $($arms)* }
            LeaveChat(ChatRef) { chat }
            ChooseLanguage(ChooseLanguage) { chat, language, resolved, inferred, doubtful }
            CorrectLanguage(CorrectLanguage) { agent, epoch, chat, language, resolved }
            OpenSession(OpenSession) { agent, node, resume, grace_ms, available, pulls_mail, scope }
            NodeLost(NodeLost) { node }
            OpenTeamSession(OpenTeamSession) { team, instance, node, grace_ms, key_scope }
            LoseTeamSession(LoseTeamSession) { team, epoch }
            SetTeamPresence(SetTeamPresence) { team, instance, agent, presence, overtime }
            SetPresence(SetPresence) { agent, epoch, presence, overtime }
            DeclineOffer(AnswerOffer) { agent, epoch, chat, assignment, reason }
            EndChat(SessionRef) { agent, epoch, chat, last_seen }
            DismissChat(DismissChat) { agent, epoch, chat, reason, last_seen }
            FinishWrapUp(SessionRef) { agent, epoch, chat } [last_seen]
            PostponeHandover(SessionRef) { agent, epoch, chat } [last_seen]
            DecideHandover(DecideHandover) { agent, epoch, chat, choice, summary, draft, sender }
            MarkTyping(SessionRef) { agent, epoch, chat } [last_seen]
            ExtendShift(ExtendShift) { agent, epoch }
            VisitorSeen(VisitorRef) { chat, node }
            VisitorGone(VisitorRef) { chat, node }
            RequestCallBack(RequestCallBack) { chat, at }
            SetPending(SetPending) { agent, epoch, chat, snooze_until, last_seen }
            SetTags(SetTags) { agent, epoch, chat, tags }
            CloseChat(CloseChat) { chat, reason, last_seen }
            SignOffAgent(SignOffAgent) { agent }
            FailTurn(FailTurn) { chat, turn, reason }
            RequestPerson(ChatRef) { chat }
            RestoreBot(RestoreBot) { agent }
            SendVerificationCode(SendVerificationCode) { chat }
            VerifyEmail(VerifyEmail) { chat, index, is_correct }
            BounceEmail(BounceEmail) { chat, copies, reason }
            DiscardHeldEmails(DiscardHeldEmails) { ids }
            EmailTranscript(EmailTranscript) { chat, address }
            ClaimHook(ClaimHook) { hook }
            ReplayHook(ReplayHook) { hook, from }
            PauseDeliveries(PauseDeliveries) { paused }
            SetEmailNode(SetEmailNode) { node, sends }
            ArchiveChats(ArchiveChats) { before }
            EraseChats(EraseChats) { chats, visitors, tickets }
            UnblockVisitor(ChatRef) { chat }
            RevokeBrowser(RevokeBrowser) { browser }
            RewriteClosedChat(RewriteClosedChat) { chat, queue, record, ticket }
            PinLeader(PinLeader) { region }
            RemoveApiKey(RemoveApiKey) { id }
            RevokeCertificates(RevokeCertificates) { name, before }
            MarkExample(MarkExample) { until }
            RevokeSessions(RevokeSessions) { name, session }
            DrainNodes(DrainNodes) { nodes, within_ms }
            SetNodeUrl(SetNodeUrl) { node, url }
            SetTime(SetTime) { to }
        }
    };
}

/// Turns each row of the table into an arm that writes or reads the command.
macro_rules! expand_command_table {
    (
        write $command:ident { $($arms:tt)* }
        $($variant:ident($message:ident) { $($field:ident),* } $([$unused:ident])?)*
    ) => {
        match $command {
            $(Command::$variant { $($field),* } => Wire::$variant(log::$message {
                $($field: Stored::to_stored($field),)*
                $($unused: None,)?
            }),)*
            $($arms)*
        }
    };
    (
        read $wire:ident { $($arms:tt)* }
        $($variant:ident($message:ident) { $($field:ident),* } $([$unused:ident])?)*
    ) => {
        match $wire {
            $(Wire::$variant(stored) => Command::$variant {
                $($field: Stored::from_stored(stored.$field, stringify!($field))?,)*
            },)*
            $($arms)*
        }
    };
}
