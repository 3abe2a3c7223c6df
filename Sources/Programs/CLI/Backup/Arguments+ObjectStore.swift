import HoldfastCLICore
import HoldfastConfiguration
import HoldfastObjectStorage
import HoldfastPorts

extension Flag {
    /// Flags that say how to reach a bucket. They have the names of a node's settings.
    static let bucket =
        BucketSettings.options.map { Flag($0.name, $0.placeholder, $0.help) }
        + [Flag("config", "FILE", "node configuration file to read the object-store-* settings from")]
}

extension Arguments {
    /// The settings for a bucket, by name. Each comes from its flag, the environment or `--config`, as for a node.
    func bucketValues() throws(CommandError) -> [String: String] {
        var values: [String: String] = [:]
        do throws(ConfigurationError) {
            let file = try SettingValues(
                arguments: given("config").map { ["--config", $0] } ?? [], environment: [:],
                readFile: Command.readConfiguration)
            for setting in Setting.bucket {
                let name = setting.name
                values[name] = given(name) ?? BucketSettings.processVariables(setting.environmentName)
                if values[name] == nil { values[name] = try file.optionalText(name) }
            }
        } catch {
            throw .usage(error.description)
        }
        return values
    }

    /// Opens `location`, which is s3://BUCKET/PREFIX or a directory. With `creating`, creates a missing directory.
    func objectStore(at location: String, creating: Bool = false) throws(CommandError) -> BlockingObjectStore {
        var bucket: BucketSettings?
        if location.drop(while: { $0.isLetter || $0.isNumber }).hasPrefix("://") {
            let values = try bucketValues()
            do {
                bucket = try BucketSettings(url: location, values: values)
            } catch {
                throw .usage(error.description)
            }
        }
        do {
            guard let bucket else { return try BlockingObjectStore(directory: location, creating: creating) }
            let store = try BlockingObjectStore(bucket: bucket)
            store.onDelay = { Console.error("warning: \($0). Retrying") }
            return store
        } catch {
            throw .failed(error.description)
        }
    }
}
