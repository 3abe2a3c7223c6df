import Glibc
import HoldfastBytes

/// The file with the user's contexts. It has the syntax of `SettingText`. Example:
///
///     use = production
///
///     [production]
///     bootstrap = broker1.example:9092,broker2.example:9092
///     login = alice
package struct ContextFile {
    private(set) var contexts: [Context] = []
    /// Name of the context that commands use if no cluster is named. Nil stands for `local`.
    private(set) var chosen: String?
    private let path: String

    /// Creates the contents of a missing or empty file: only the context `local` exists.
    init(path: String) { self.path = path }

    // MARK: Contexts

    /// All contexts of the file, and `local`, which the file may redefine.
    var all: [Context] { (contexts.contains { $0.name == Context.local.name } ? [] : [.local]) + contexts }

    var chosenContext: Context? {
        get throws(CommandError) { try chosen.map { name throws(CommandError) in try context(name) } }
    }

    func context(_ name: String) throws(CommandError) -> Context {
        if let context = all.first(where: { $0.name == name }) { return context }
        throw missing(name)
    }

    private func missing(_ name: String) -> CommandError {
        let names = all.map { "'\($0.name)'" }.joined(separator: ", ")
        return .failed("there is no context '\(name)' in \(path), only \(names)")
    }

    mutating func add(_ context: Context) throws(CommandError) {
        guard !contexts.contains(where: { $0.name == context.name }) else {
            throw .failed(
                "context '\(context.name)' already exists; 'holdfast context remove \(context.name)' deletes it")
        }
        contexts.append(context)
    }

    mutating func remove(_ name: String) throws(CommandError) {
        guard contexts.contains(where: { $0.name == name }) else {
            throw name == Context.local.name ? .failed("context 'local' cannot be removed") : missing(name)
        }
        contexts.removeAll { $0.name == name }
        if chosen == name { chosen = nil }
    }

    mutating func choose(_ name: String) throws(CommandError) {
        _ = try context(name)
        chosen = name
    }

    // MARK: Text

    init(lines: [String], path: String) throws(CommandError) {
        self.path = path
        for (position, line) in lines.enumerated() where !SettingText.isBlank(line) {
            do throws(CommandError) {
                try read(line)
            } catch {
                throw .failed("\(path), line \(position + 1): \(error.reason)")
            }
        }
        if let chosen, !all.contains(where: { $0.name == chosen }) {
            throw .failed("\(path): 'use = \(chosen)' names a context that does not exist")
        }
    }

    private mutating func read(_ line: String) throws(CommandError) {
        let content = SettingText.trimmed(line)
        if content.hasPrefix("[") {
            let head = try Self.value(in: content)
            let name = head.dropFirst().dropLast()
            guard head.hasSuffix("]"), Context.isName(name) else { throw .failed("'\(content)' is not [NAME]") }
            return try add(Context(name: String(name), values: [:]))
        }
        guard let (name, rest) = SettingText.sides(of: line) else {
            throw .failed("'\(content)' is neither [NAME] nor 'setting = value'")
        }
        // A password is the rest of its line after one space: it may have quotes, '#' and spaces.
        let value = name == "password" ? String(rest.dropFirst(rest.hasPrefix(" ") ? 1 : 0)) : try Self.value(in: rest)
        if contexts.isEmpty {
            guard name == "use", chosen == nil else {
                throw .failed("only one 'use = NAME' is allowed before the first [NAME]")
            }
            chosen = value
            return
        }
        guard Context.settings.contains(name) else {
            let near = Spelling.nearest(to: name, among: Context.settings).map { "; did you mean '\($0)'?" } ?? ""
            throw .failed("unknown setting '\(name)'\(near)")
        }
        let last = contexts.count - 1
        guard contexts[last].values[name] == nil else { throw .failed("'\(name)' is given twice") }
        contexts[last].values[name] = value
    }

    private static func value(in rest: String) throws(CommandError) -> String {
        do { return try SettingText.value(in: rest) } catch { throw .failed(error.description) }
    }

    var text: String {
        var text = chosen.map { "use = \($0)\n" } ?? ""
        for context in contexts {
            text += (text.isEmpty ? "" : "\n") + "[\(context.name)]\n"
            for name in Context.settings {
                guard let value = context.values[name] else { continue }
                text += "\(name) = \(name == "password" ? value : SettingText.written(value))\n"
            }
        }
        return text
    }
}

// MARK: The file

extension ContextFile {
    /// Path of the file with the user's contexts, by the XDG Base Directory Specification.
    private static func standardPath() throws(CommandError) -> String {
        let environment = Environment.variables
        if let folder = environment["XDG_CONFIG_HOME"], folder.hasPrefix("/") { return folder + "/holdfast/contexts" }
        guard let home = environment["HOME"], !home.isEmpty else {
            throw .failed("contexts cannot be saved: neither HOME nor XDG_CONFIG_HOME is set")
        }
        return home + "/.config/holdfast/contexts"
    }

    /// The user's contexts; none if there is no file.
    static func read() throws(CommandError) -> ContextFile {
        let path: String
        do throws(CommandError) {
            path = try standardPath()
        } catch {
            // Services often run without HOME, and so have no contexts.
            return ContextFile(path: "the contexts")
        }
        var details = stat()
        guard stat(path, &details) == 0 else {
            if errno == ENOENT || errno == ENOTDIR { return ContextFile(path: path) }
            throw .failed("\(path): \(String(cString: strerror(errno)))")
        }
        let lines: [String]
        do throws(CommandError) {
            lines = try TextFile.lines(path)
        } catch {
            throw .failed("\(path): \(error.reason)")
        }
        let file = try ContextFile(lines: lines, path: path)
        if details.st_mode & 0o077 != 0, file.contexts.contains(where: { $0.values["password"] != nil }) {
            throw .failed("\(path) has a password that others can read; run: chmod 600 \(path)")
        }
        return file
    }

    /// Changes the user's contexts. The file is replaced atomically, and only the user can read it.
    static func update(_ change: (inout ContextFile) throws(CommandError) -> Void) throws(CommandError) {
        let path = try standardPath()
        var file = try read()
        try change(&file)
        // A value that cannot be written must not make the file unreadable.
        _ = try ContextFile(lines: file.text.split(separator: "\n").map(String.init), path: path + " after this change")
        let folder = path[..<(path.lastIndex(of: "/") ?? path.endIndex)]
        for end in folder.indices.dropFirst() where folder[end] == "/" { mkdir(String(folder[..<end]), 0o755) }
        // Ignore errors: if a folder is missing, writing the file fails and names the reason.
        mkdir(String(folder), 0o700)
        let temporary = path + ".\(getpid())"
        do throws(CommandError) {
            try TextFile.write(file.text, to: temporary, mode: 0o600)
            guard rename(temporary, path) == 0 else { throw .failed(String(cString: strerror(errno))) }
        } catch {
            unlink(temporary)
            throw .failed("\(path) cannot be written: \(error.reason)")
        }
    }
}
