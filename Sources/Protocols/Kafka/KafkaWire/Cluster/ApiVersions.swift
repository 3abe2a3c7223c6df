import HoldfastBytes

/// Asks for the APIs and versions that the broker serves. It is the first request on a connection (KIP-511).
package struct ApiVersionsRequest: KafkaRequestBody {
    package static let apiKey = ApiKey.apiVersions

    /// Name of the client library, for metrics.
    package var clientSoftwareName: ByteString = ""
    /// Version of the client library, for metrics.
    package var clientSoftwareVersion: ByteString = ""

    package init() {}
    package init(clientSoftwareName: ByteString = "", clientSoftwareVersion: ByteString = "") {
        self.clientSoftwareName = clientSoftwareName
        self.clientSoftwareVersion = clientSoftwareVersion
    }

    /// Azure Event Hubs closes the connection at version 4.
    package var newestVersion: Int16 { 3 }

    package mutating func fields(_ coder: inout some KafkaCoder) {
        coder.field(&clientSoftwareName, from: 3)
        coder.field(&clientSoftwareVersion, from: 3)
    }
}

/// API versions that the broker serves, and its features (KIP-584).
package struct ApiVersionsResponse: KafkaResponseBody {
    package static let apiKey = ApiKey.apiVersions

    package var errorCode: KafkaErrorCode = .none
    package var apiKeys: [Api] = []
    package var throttleTimeMs: Int32 = 0
    package var supportedFeatures: [SupportedFeature] = []
    /// Epoch of the finalized features; -1 if unknown.
    package var finalizedFeaturesEpoch: Int64 = -1
    package var finalizedFeatures: [FinalizedFeature] = []
    package var zkMigrationReady = false

    package init() {}

    package mutating func fields(_ coder: inout some KafkaCoder) {
        coder.field(&errorCode)
        if errorCode == .unsupportedVersion {
            coder.version = 0
            coder.isFlexible = false
        }
        coder.field(&apiKeys)
        coder.field(&throttleTimeMs, from: 1)
        coder.field(&supportedFeatures, tag: 0, default: [])
        coder.field(&finalizedFeaturesEpoch, tag: 1, default: -1)
        coder.field(&finalizedFeatures, tag: 2, default: [])
        coder.field(&zkMigrationReady, tag: 3, default: false)
    }

    /// Response to an ApiVersions request in a version that the broker serves.
    package static var served: ApiVersionsResponse {
        ApiVersionsResponse.with {
            $0.apiKeys = SupportedApis.all.map { api in
                Api.with {
                    $0.apiKey = api.key.rawValue
                    $0.minVersion = api.minimumAdvertised
                    $0.maxVersion = api.maximum
                }
            }
        }
    }

    /// Response to an ApiVersions request in a version that the broker does not serve.
    package static var unsupportedVersion: ApiVersionsResponse {
        ApiVersionsResponse.with {
            $0.errorCode = .unsupportedVersion
            $0.apiKeys = served.apiKeys
        }
    }

    package struct Api: KafkaStructure {
        /// Key of the API. It is a plain integer, because a broker may have APIs that `ApiKey` does not list.
        package var apiKey: Int16 = 0
        package var minVersion: Int16 = 0
        package var maxVersion: Int16 = 0

        package init() {}

        package mutating func fields(_ coder: inout some KafkaCoder) {
            coder.field(&apiKey)
            coder.field(&minVersion)
            coder.field(&maxVersion)
        }
    }

    package struct SupportedFeature: KafkaStructure {
        package var name: ByteString = ""
        package var minVersion: Int16 = 0
        package var maxVersion: Int16 = 0

        package init() {}
        package init(name: ByteString, minVersion: Int16, maxVersion: Int16) {
            self.name = name
            self.minVersion = minVersion
            self.maxVersion = maxVersion
        }

        package mutating func fields(_ coder: inout some KafkaCoder) {
            coder.field(&name)
            coder.field(&minVersion)
            coder.field(&maxVersion)
        }
    }

    /// A feature that the whole cluster has turned on.
    package struct FinalizedFeature: KafkaStructure {
        package var name: ByteString = ""
        package var maxVersionLevel: Int16 = 0
        package var minVersionLevel: Int16 = 0

        package init() {}

        package mutating func fields(_ coder: inout some KafkaCoder) {
            coder.field(&name)
            coder.field(&maxVersionLevel)
            coder.field(&minVersionLevel)
        }
    }
}
