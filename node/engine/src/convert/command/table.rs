//! Lists the commands whose fields have the same names in the core and in the log.

/// Matches every command: those of this table, and the others with the given arms.
///
/// A row names a variant, its message in the log, and its fields.
macro_rules! match_command {
    ($direction:ident $value:ident { $($arms:tt)* }) => {
        expand_command_table! {
            $direction $value { $($arms)* }
            LeaveChat(ChatRef) { chat }
            ChooseLanguage(ChooseLanguage) { chat, language, resolved, inferred }
            OpenSession(OpenSession) { agent, node, resume, grace_ms, available }
            NodeLost(NodeLost) { node }
            SetPresence(SetPresence) { agent, epoch, presence, overtime }
            DeclineOffer(AnswerOffer) { agent, epoch, chat, assignment, reason }
            EndChat(SessionRef) { agent, epoch, chat }
            FinishWrapUp(SessionRef) { agent, epoch, chat }
            PostponeHandover(SessionRef) { agent, epoch, chat }
            VisitorSeen(VisitorRef) { chat, node }
            VisitorGone(VisitorRef) { chat, node }
            RequestCallBack(RequestCallBack) { chat, at }
            SetPending(SetPending) { agent, epoch, chat, snooze_until }
            SetTags(SetTags) { agent, epoch, chat, tags }
            CloseChat(CloseChat) { chat, reason }
            FailTurn(FailTurn) { chat, turn, reason }
            RequestPerson(ChatRef) { chat }
            RestoreBot(RestoreBot) { agent }
            SendVerificationCode(SendVerificationCode) { chat }
            VerifyEmail(VerifyEmail) { chat, index, is_correct }
            BounceEmail(BounceEmail) { chat, copies }
            EmailTranscript(EmailTranscript) { chat, address }
            ClaimHook(ClaimHook) { hook }
            ReplayHook(ReplayHook) { hook, from }
            PauseDeliveries(PauseDeliveries) { paused }
            SetEmailNode(SetEmailNode) { node, sends }
            ArchiveChats(ArchiveChats) { before }
            EraseChats(EraseChats) { chats, visitors }
            UnblockVisitor(ChatRef) { chat }
            RevokeBrowser(RevokeBrowser) { browser }
            RewriteClosedChat(RewriteClosedChat) { chat, queue, record }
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
        $($variant:ident($message:ident) { $($field:ident),* })*
    ) => {
        match $command {
            $(Command::$variant { $($field),* } => Wire::$variant(log::$message {
                $($field: Stored::to_stored($field),)*
            }),)*
            $($arms)*
        }
    };
    (
        read $wire:ident { $($arms:tt)* }
        $($variant:ident($message:ident) { $($field:ident),* })*
    ) => {
        match $wire {
            $(Wire::$variant(stored) => Command::$variant {
                $($field: Stored::from_stored(stored.$field, stringify!($field))?,)*
            },)*
            $($arms)*
        }
    };
}
