apiVersion: v2
name: holdfast
description: Replicated message broker for Kafka, RabbitMQ and RocketMQ clients
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.28.0-0"
