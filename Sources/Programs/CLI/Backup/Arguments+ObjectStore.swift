import HoldfastCLICore
import HoldfastConfiguration
import HoldfastObjectStorage
import HoldfastPorts

extension Flag {
    /// Flags that say how to reach a bucket. They have the names of a node's settings.
    static let bucket = BucketSettings.options.map { Flag($0.name, $0.placeholder, $0.help) }
}

extension Arguments {
    /// Opens `location`, which is s3://BUCKET/PREFIX or a directory. With `creating`, creates a missing directory.
    /// A flag of `Flag.bucket` that is not given comes from the same environment variable as for a node.
    func objectStore(at location: String, creating: Bool = false) throws(CommandError) -> BlockingObjectStore {
        var bucket: BucketSettings?
        if location.drop(while: { $0.isLetter || $0.isNumber }).hasPrefix("://") {
            var values: [String: String] = [:]
            for setting in Setting.bucket {
                values[setting.name] = given(setting.name) ?? BucketSettings.processVariables(setting.environmentName)
            }
            do {
                bucket = try BucketSettings(url: location, values: values)
            } catch {
                throw .usage(error.description)
            }
        }
        do {
            if let bucket { return try BlockingObjectStore(bucket: bucket) }
            return try BlockingObjectStore(directory: location, creating: creating)
        } catch {
            throw .failed(error.description)
        }
    }
}
