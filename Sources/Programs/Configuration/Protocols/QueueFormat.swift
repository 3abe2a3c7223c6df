import HoldfastAMQPMessages
import HoldfastQueues

/// Format of the message properties that queues store. It is the same on all nodes, regardless of their listeners.
package var queueMessageFormat: any ProtocolProperties.Type { AMQPProperties.self }
