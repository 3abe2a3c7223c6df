/// The words that users of `kcat`, `rpk` and Kafka's scripts type. Parsing, help pages and completions all read these
/// tables. They apply to the commands that use a cluster, and a command's own flag wins over a synonym.
enum Synonyms {
    private static let consume = ["consume"]
    private static let produce = ["produce"]
    private static let create = ["topic create"]

    /// The first row that fits a word and a command counts.
    static let flags: [FlagSynonym] = accepted + refused

    private static let accepted: [FlagSynonym] = [
        FlagSynonym("-b --brokers --bootstrap-server", .flag("bootstrap")),
        FlagSynonym("-t", .flag("topic")),
        FlagSynonym("-g -G", .flag("group")),
        FlagSynonym("-p", .flag("partitions"), in: create),
        FlagSynonym("-p", .flag("partition")),
        FlagSynonym("--partitions", .flag("partition"), in: consume),
        FlagSynonym("-r --replication-factor", .flag("replicas")),
        FlagSynonym("-c --topic-config", .flag("config"), in: create),
        FlagSynonym("-n -c --num --max-messages", .flag("count")),
        FlagSynonym("-n", .flag("limit"), in: ["find", "queue peek"]),
        FlagSynonym("-o --offset", .flag("from"), in: consume, value: .offset),
        FlagSynonym("-o", .flag("offset")),
        FlagSynonym("-f", .flag("format")),
        FlagSynonym("-J", .flag("json")),
        FlagSynonym("-k", .flag("key")),
        FlagSynonym("-K", .flag("key-separator"), value: .escapedText),
        FlagSynonym("-H", .flag("header"), value: .header),
        FlagSynonym("-z", .flag("compression")),
        FlagSynonym("-Z", .flag("tombstone")),
        FlagSynonym("-e", .usual(unless: "follow"), in: consume),
        FlagSynonym("--read-committed", .usual(unless: "uncommitted"), in: consume),
        FlagSynonym("-C -q -u", .usual(unless: nil), in: consume),
        FlagSynonym("-P", .usual(unless: nil), in: produce),
    ]

    private static let refused: [FlagSynonym] = [
        FlagSynonym("-X -F", .refused("write --bootstrap, --login, --tls-ca or --context instead of properties")),
        FlagSynonym("--user", .refused("to log in, write --login USER")),
        FlagSynonym("--password", .refused("give the password in HOLDFAST_PASSWORD, or write --password-file FILE")),
        FlagSynonym("--profile", .refused("write --context NAME")),
        FlagSynonym("-K -D -O", .refused(#"write a format, such as -f '%o %k:%v\n'"#), in: consume),
        FlagSynonym("-Z", .refused("leave it out: a missing key or value is always printed as null"), in: consume),
        FlagSynonym("-r --regex", .refused("name one topic; 'holdfast topic list' shows them"), in: consume),
        FlagSynonym("-f --format -D", .refused("each line is a record; write -K, --json or --file"), in: produce),
        FlagSynonym("-l", .refused("write '< FILE' for a record per line, or --file FILE for one record"), in: produce),
        FlagSynonym("-c -n", .refused("limit the input with 'head -n N'"), in: produce),
        FlagSynonym("-n --num", .refused("write --total N, the new total"), in: ["topic add-partitions"]),
        FlagSynonym("-s --set", .refused("write SETTING=VALUE after the topic's name"), in: ["topic configure"]),
        FlagSynonym("-a -c -p", .refused("partitions and settings are always printed"), in: ["topic describe"]),
        FlagSynonym("--topics", .refused("write --topic NAME, for one topic"), in: ["group reset-offsets"]),
    ]

    /// Other names of commands, each with the command that it stands for.
    private static let commands = [
        "topic produce": "produce", "topic consume": "consume", "topic alter-config": "topic configure",
        "group seek": "group reset-offsets", "queue create": "queue declare", "exchange create": "exchange declare",
        "cluster health": "health", "cluster info": "status", "context rm": "context remove", "acl rm": "acl remove",
    ]

    /// Other names of the command `name`; sorted.
    static func names(ofCommand name: String) -> [String] {
        let short = [" list": " ls", " delete": " rm"].filter { name.hasSuffix($0.key) }
        return (commands.filter { $0.value == name }.keys + short.map { name.dropLast($0.key.count) + $0.value })
            .sorted()
    }

    /// Advice for a command line that begins with a flag, as one of `kcat` does.
    static func advice(withoutCommand words: [String]) -> String {
        let modes = ["-C": "consume", "-G": "consume", "-P": "produce", "-L": "topic list", "-Q": "topic describe"]
        let command = words.lazy.compactMap { modes[$0] }.first
        return "write the command before its flags" + (command.map { ": holdfast \($0) …" } ?? "")
    }
}
