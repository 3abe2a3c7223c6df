import HoldfastBytes
import HoldfastReports

extension Command {
    static let transactionList = Command(
        "transaction list", "list the open transactions of Kafka producers, oldest first",
        flags: [.json] + Flag.cluster,
        details: """
            Consumers that read only committed records wait at the first record of an open transaction.

            For the transactions of RocketMQ producers, see 'holdfast half list'.
            """
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments)
        let open = try admin.list("/transactions", \.transactions)
        return try admin.print(open, or: TransactionText.table(open, withTopics: true))
    }

    static let transactionAbort = Command(
        "transaction abort", "abort an open transaction, and fence its producer",
        flags: [
            Flag("id", "ID", "transactional id in 'holdfast transaction list'", need: .required, isOperand: true),
            Flag("number", "N", "number in the same row", need: .required), .json,
        ] + Flag.cluster,
        details: """
            Consumers of committed records never get its records, and the producer's commit fails. This cannot be
            undone. The number keeps a later transaction of the same producer from being aborted.
            """
    ) { arguments throws(CommandError) in
        var admin = try QueueAdmin(arguments, about: "id")
        let number = try arguments.integer("number", in: 0...Int.max)
        let response = try admin.post("/transaction/abort", [("number", .number(number))])
        return try admin.print(response, or: "the transaction is aborted\n")
    }
}
