extension Command {
    static let consume = Command(
        "consume", "print the records of a topic, one per line",
        flags: [
            Flag("topic", "NAME", "name of the topic", need: .required, isOperand: true),
            Flag("partition", "N|all", "partition to read", default: "all"),
            Flag("from", "earliest|latest|OFFSET|@MILLISECONDS", "first record to print", default: "earliest"),
            Flag(switch: "from-beginning", "the same as --from earliest"),
            Flag("count", "N", "stop after N records"),
            Flag(switch: "follow", "at the end of the topic, wait for new records"),
            Flag(switch: "print-key", "print the key and a tab before the value"),
            Flag(switch: "print-offset", "print PARTITION:OFFSET and a tab at the start of the line"),
        ] + Flag.kafkaCluster,
        details: """
            --from @MILLISECONDS begins with the first record that is not older than this time, in milliseconds since
            1970. Without --follow, the command prints the records that exist when it starts, and ends.
            """
    ) { arguments throws(CommandError) in
        let run = try ConsumeRun(arguments)
        try run.print()
        return 0
    }
}
