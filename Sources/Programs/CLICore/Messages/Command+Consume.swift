extension Command {
    static let consume = Command.awaiting(
        "consume", "print the records of a topic, one per line",
        flags: [
            Flag("topic", "NAME", "name of the topic", need: .required, isOperand: true),
            Flag("partition", "N|all", "partition to read", default: "all"),
            Flag("from", "earliest|latest|OFFSET|TIME", "first record to print", default: "earliest"),
            Flag(switch: "from-beginning", "same as --from earliest"),
            Flag("since", "TIME", "start each partition at its first record at or after this time"),
            Flag("until", "TIME", "stop each partition before its first record at or after this time"),
            Flag("last", "N", "start with the newest N records of the topic"),
            Flag("count", "N", "stop after N records"),
            Flag(switch: "follow", "wait for new records at the end of the topic"),
            Flag("group", "NAME", "join this consumer group and commit the printed records"),
            Flag(switch: "uncommitted", "also print the records of open and aborted transactions"),
            Flag(switch: "print-key", "print the key and a tab before the value"),
            Flag(switch: "print-offset", "print PARTITION:OFFSET and a tab at the start of the line"),
        ] + MessageFormat.flags + Flag.cluster,
        details: """
            Without --follow, the command prints the records that exist when it starts, and then exits.

            A group resumes from its committed offsets, and uses --from only for partitions without one. A record is
            committed once it has been read from the output pipe or synced to the output file. A reader such as 'head'
            may discard what it has read, so use --count to limit a group.

            --from -N starts N offsets before the end of each partition. -o also accepts beginning, start, end,
            s@MILLISECONDS, @MILLISECONDS, @-AGE, and @DATE in UTC.

            \(TimeText.help)

            \(MessageFormat.help)
            """,
        examples: ["holdfast consume orders --last 10", "holdfast consume orders --group billing --follow"]
    ) { arguments in
        try await ConsumeRun(arguments).print(from: try KafkaCluster(arguments).connect())
        return 0
    }
}
