import HoldfastClient

/// Names the permission that a command needs. Many of Kafka's responses have only an error code, and no message.
enum MissingPermission {
    /// Operations by command, on a topic, a group and the cluster. Other commands only describe.
    private static let operations: [String: [String: String]] = [
        "topic": [
            "produce": "'write'", "consume": "'read'", "bench": "'create' and 'write', or 'read'",
            "group reset-offsets": "'read'", "topic create": "'create'", "topic delete": "'delete'",
            "topic configure": "'alter-configs'", "topic add-partitions": "'alter'",
            "topic describe": "'describe' and 'describe-configs'",
        ],
        "group": ["consume": "'read'", "group reset-offsets": "'read'", "group delete": "'delete'"],
        "cluster": [
            "acl add": "'alter'", "acl remove": "'alter'", "user set": "'alter'", "user delete": "'alter'",
            "quota set": "'alter-configs'", "quota list": "'describe-configs'",
        ],
    ]

    static func sentence(for error: HoldfastError, _ arguments: Arguments, user: String?) -> String? {
        guard let name = error.kafkaErrorName, !error.description.split(separator: " ").contains("lacks") else {
            return nil
        }
        // A producer without permission to write any topic gets no producer id from the cluster.
        let kind = ["produce", "bench"].contains(arguments.command) ? "topic" : name.prefix { $0 != "_" }.lowercased()
        let resource = kind == "cluster" ? nil : arguments.given(kind).map { "\(kind) '\($0)'" }
        let operation = operations[kind]?[arguments.command] ?? "'describe'"
        return "\(user.map { "User:" + $0 } ?? "The user") needs the permission \(operation) on "
            + "\(resource ?? "the " + kind); see 'holdfast help acl add'."
    }
}
