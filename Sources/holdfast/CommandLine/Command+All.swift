extension Command {
    /// All commands, in the order in which `holdfast help` lists them.
    static let all: [Command] = [
        format, serve, health, status, clusterAdd, clusterPromote, clusterRemove, clusterTransfer, clusterUpgrade,
        topicCreate,
        topicList, topicDescribe, topicConfigure, topicDelete, groupList, groupDescribe, groupResetOffsets, groupDelete,
        queueList, queueDescribe, queueDeclare, queuePurge, queueRedrive, queueDelete, exchangeList, exchangeDescribe,
        exchangeDeclare, exchangeBind, exchangeUnbind, exchangeDelete,
        quotaList, quotaSet, userList, userSet, userDelete, aclList, aclAdd, aclRemove, produce, consume, outcome,
        bench, fill, contextList, contextUse, contextShow, contextAdd, contextRemove, completion, verify, simulate,
        spool, spoolStatus, backup, restore, recover, version, token, help,
    ]

    /// Entry for `help` in the list of commands. `CommandLineTool` itself prints the help.
    private static let help = Command(
        "help", "explain a command", operands: "[COMMAND]"
    ) { _ throws(CommandFailure) in 0 }
}
