extension Command {
    /// Commands that only talk to a running cluster, in the order in which `holdfast help` lists them.
    package static let clientCommands: [Command] = [
        health, status, doctor, alarmList, alarmHistory, alarmMute, alarmUnmute, clusterAdd, clusterPromote,
        clusterRemove, clusterTransfer,
        clusterUpgrade, clusterAcceptLoss, topicCreate, topicList, topicDescribe, topicConfigure, topicAddPartitions,
        topicDelete,
        groupList, groupDescribe, groupStatus, groupConfigure, groupResetOffsets, groupRedrive, groupDelete, halfList,
        halfCommit, halfRollback, transactionList, transactionAbort, queueList, queueDescribe, queueDeclare,
        queueConsumers, queuePeek, queueTake,
        queuePurge, queueMove, queueRedrive, queueResumeExpiry, queueDelete, exchangeList, exchangeDescribe,
        exchangeDeclare,
        exchangeBind, exchangeUnbind, exchangeRoute, exchangeDelete, vhostList, vhostSet, vhostDelete, policyList,
        policySet, policyDelete, channelList, connectionList, connectionClose, quotaList, quotaSet, limits, userList,
        userSet,
        userDelete, userListKeys, userSetKey, userDeleteKey, userSetTags, permissionList, permissionSet,
        permissionDelete, definitionsImport, definitionsExport, aclList, aclAdd, aclRemove, produce, consume, publish,
        find, trace, outcome, bench, importKafka, contextList, contextUse, contextShow, contextAdd, contextRemove,
    ]

    /// Entry for `help` in the list of commands. `CommandLineTool` itself prints the help.
    package static let help = Command(
        "help", "show help for a command", operands: "[COMMAND|flags|--all|--json]",
        details: """
            'flags' lists the common flags, and --all summarizes every command. --json prints all commands and settings
            in machine-readable form.
            """,
        examples: ["holdfast help topic create", "holdfast help flags"]
    ) { _ throws(CommandError) in 0 }
}
