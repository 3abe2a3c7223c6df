import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords

/// The settings that a copy needs to behave like its source.
struct TopicSettingsPlan {
    /// Settings that decide which records are accepted and kept. Even their built-in defaults are copied, if the
    /// destination has other defaults.
    private static let essential: Set<ByteString> = [
        "cleanup.policy", "delete.retention.ms", "max.message.bytes", "message.timestamp.type", "min.compaction.lag.ms",
        "max.compaction.lag.ms", "message.timestamp.after.max.ms", "message.timestamp.before.max.ms",
        "retention.bytes", "retention.ms", "segment.bytes", "segment.ms",
    ]

    private(set) var copied: [KafkaConfigSetting] = []
    /// Settings that are left out, as NAME=VALUE.
    private(set) var skipped: [String] = []

    /// `current` has each setting of the destination, with the value that it has without a change.
    init(source: SourceSettings, current: [ByteString: ByteString]) {
        for (name, setting) in source.all.sorted(by: { $0.key < $1.key }) where !name.hasPrefix(ImportMark.settingName)
        {
            guard setting.origin != SourceSettings.builtIn || Self.essential.contains(name) else { continue }
            guard let other = current[name] else {
                skipped.append("\(name)=\(setting.value)")
                continue
            }
            if other != setting.value || setting.origin == SourceSettings.setForTopic {
                copied.append(KafkaConfigSetting(name: name, value: setting.value))
            }
        }
    }

    /// Leaves out the setting that the destination's error `message` names first. Returns false if it names none that
    /// the copy can do without.
    mutating func skip(namedIn message: String?) -> Bool {
        let words = (message ?? "").split { !$0.isLetter && !$0.isNumber && $0 != "." }.map { ByteString(String($0)) }
        guard let position = words.lazy.compactMap({ [copied] word in copied.firstIndex { $0.name == word } }).first,
            !Self.essential.contains(copied[position].name)
        else { return false }
        let setting = copied.remove(at: position)
        skipped.append("\(setting.name)=\(setting.value ?? "")")
        return true
    }
}
