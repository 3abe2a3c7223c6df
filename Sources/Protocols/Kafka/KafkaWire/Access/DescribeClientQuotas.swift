import HoldfastBytes

/// Asks for the quotas of the entities that match every component of the filter (KIP-546).
package struct DescribeClientQuotasRequest: KafkaRequestBody {
    package static let apiKey = ApiKey.describeClientQuotas

    package var components: [Component] = []
    /// Whether to leave out entities with more parts than the filter, such as user and client id for a filter by user.
    package var strict = false

    package init() {}

    package mutating func fields(_ coder: inout some KafkaCoder) {
        coder.field(&components)
        coder.field(&strict)
    }

    package struct Component: KafkaStructure {
        package var entityType: ByteString = ""
        /// Kind of match. 0: the name in `match`, 1: the default entity, 2: any name.
        package var matchType: Int8 = 0
        package var match: ByteString?

        package init() {}

        package mutating func fields(_ coder: inout some KafkaCoder) {
            coder.field(&entityType)
            coder.field(&matchType)
            coder.field(&match)
        }
    }
}

package struct DescribeClientQuotasResponse: KafkaResponseBody, KafkaResult {
    package static let apiKey = ApiKey.describeClientQuotas

    package var throttleTimeMs: Int32 = 0
    package var errorCode: KafkaErrorCode = .none
    package var errorMessage: String?
    /// Rate quotas of the matching entities; nil on error.
    package var entries: [Entry]?

    package init() {}

    package mutating func fields(_ coder: inout some KafkaCoder) {
        coder.field(&throttleTimeMs)
        coder.field(&errorCode)
        coder.field(&errorMessage)
        coder.field(&entries)
    }

    package struct Entry: KafkaStructure {
        package var entity: [KafkaQuotaEntity] = []
        package var values: [Value] = []

        package init() {}

        package mutating func fields(_ coder: inout some KafkaCoder) {
            coder.field(&entity)
            coder.field(&values)
        }
    }

    package struct Value: KafkaStructure {
        package var key: ByteString = ""
        /// Limit, as the bits of a 64-bit floating-point number (IEEE 754).
        package var valueBits: UInt64 = 0

        package init() {}
        package init(key: ByteString, valueBits: UInt64) {
            self.key = key
            self.valueBits = valueBits
        }

        package mutating func fields(_ coder: inout some KafkaCoder) {
            coder.field(&key)
            coder.field(&valueBits)
        }
    }
}

/// Part of the entity that a rate quota applies to: a user, a client id or an IP address (KIP-546).
package struct KafkaQuotaEntity: KafkaStructure, Hashable {
    /// Type of the entity: "user", "client-id" or "ip".
    package var entityType: ByteString = ""
    /// Name of the entity; nil for the default: every entity of this type without a quota of its own.
    package var entityName: ByteString?

    package init() {}
    package init(entityType: ByteString, entityName: ByteString?) {
        self.entityType = entityType
        self.entityName = entityName
    }

    package mutating func fields(_ coder: inout some KafkaCoder) {
        coder.field(&entityType)
        coder.field(&entityName)
    }
}
