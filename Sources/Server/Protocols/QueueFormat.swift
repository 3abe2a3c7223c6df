import HoldfastAMQPGateway
import HoldfastQueues

/// Format of the properties that queues store. It is the same on all nodes, whichever listeners they have.
var queueMessageFormat: any ProtocolProperties.Type { AMQPProperties.self }
