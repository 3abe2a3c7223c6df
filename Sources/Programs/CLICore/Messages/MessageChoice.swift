import HoldfastBytes
import HoldfastReports

/// The flags by which a command chooses some of a queue's messages.
enum MessageChoice {
    static let flags = [
        Flag("contains", "TEXT", "only messages that contain this text in their body or properties"),
        Flag("id", "ID", "only messages with this message id"),
        Flag("offset", "N", "only the message at this offset, as 'queue peek' shows it", need: .repeated),
    ]

    /// Offsets of the chosen messages, ascending; nil if the command is about all messages.
    static func offsets(_ arguments: Arguments) throws(CommandError) -> [Int64]? {
        var given: Set<Int64> = []
        for text in arguments.all("offset").flatMap({ $0.split(separator: ",", omittingEmptySubsequences: false) }) {
            guard let offset = Int64(text), offset >= 0 else { throw .usage("--offset '\(text)' is not an offset") }
            given.insert(offset)
        }
        let filter = ["contains", "id"].compactMap { name in arguments.given(name).map { (name, $0) } }
        // An unset variable in a script must not choose all messages.
        if let empty = filter.first(where: \.1.isEmpty) { throw .usage("--\(empty.0) is empty") }
        guard !filter.isEmpty else { return given.isEmpty ? nil : given.sorted() }
        return try search(filter, arguments).filter { given.isEmpty || given.contains($0) }
    }

    private static func search(_ filter: [(String, String)], _ arguments: Arguments) throws(CommandError) -> [Int64] {
        var admin = try QueueAdmin(arguments)
        let query = filter + [("topic", try admin.selectTopic()), ("limit", "200"), ("maxBytes", "0")]
        var offsets: [Int64] = []
        var page = Report<MessagePageFields>.absent
        // The search begins with the newest message, so it ends even if more keep arriving.
        repeat {
            page = try admin.get(
                "/messages", query + (page.from.map { [("before", $0)] } ?? []), as: MessagePageFields.self)
            if page.unreadable > 0 { throw .failed("some messages cannot be read now, so nothing was changed") }
            offsets += page.messages.map(\.offset)
        } while page.more
        return offsets.sorted()
    }
}
