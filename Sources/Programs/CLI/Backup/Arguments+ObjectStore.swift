import Glibc
import HoldfastCLICore
import HoldfastConfiguration
import HoldfastObjectStorage
import HoldfastPorts

extension Flag {
    /// Flags that say how to reach a bucket. They have the names of a node's settings.
    static let bucket = BucketSettings.options.map { Flag($0.name, $0.placeholder, $0.help) } + [nodeConfiguration]
    static let nodeConfiguration = Flag("config", "FILE", "configuration file of a node, to read its settings from")
}

extension Arguments {
    /// Reads some of a node's settings. Each comes from its flag, the environment or `--config`, as for a node.
    func nodeSettings<Value>(
        _ names: [String], _ read: (SettingValues) throws(ConfigurationError) -> Value
    ) throws(CommandError) -> Value {
        var words: [String] = []
        for name in names + ["config"] {
            let value = given(name) ?? BucketSettings.processVariables(ClusterSelection.variable(name))
            if let value { words += ["--\(name)", value] }
        }
        let file = given("config") ?? BucketSettings.processVariables(ClusterSelection.variable("config"))
        do throws(ConfigurationError) {
            // The secrets that the file refers to are not needed, and may be on another machine.
            let values = try SettingValues(arguments: words, environment: [:]) { path throws(ConfigurationError) in
                path == file ? try Command.readConfiguration(path) : []
            }
            return try read(values)
        } catch {
            throw .usage(error.description)
        }
    }

    /// The settings for a bucket, by name.
    func bucketValues() throws(CommandError) -> [String: String] {
        let names = Setting.bucket.map(\.name)
        return try nodeSettings(names) { values throws(ConfigurationError) in
            var found: [String: String] = [:]
            for name in names { found[name] = try values.optionalText(name) }
            return found
        }
    }

    /// Key in the node's `cluster-key-file`; nil if that is not set, or if the file does not exist yet.
    func configuredKey() throws(CommandError) -> Command.ChosenKey? {
        let name = "cluster-key-file"
        let path = try nodeSettings([name]) { values throws(ConfigurationError) in try values.optionalText(name) }
        guard let path, access(path, F_OK) == 0 else { return nil }
        return (try KeyFile.read(path), "copied the cluster key from \(path), the \(name) of the node")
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
