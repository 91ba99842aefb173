"""What gRPC's own tools find out of a replica: how each service is, and what may be asked.

usage: tools.py HOST:PORT   prints the services
"""
import sys

try:
    import grpc
    from google.protobuf.descriptor_pool import DescriptorPool
    from grpc_health.v1 import health_pb2, health_pb2_grpc
    from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase
except ModuleNotFoundError as missing:
    sys.exit(print(f"not run: {missing.name} is not there"))

channel = grpc.insecure_channel(sys.argv[1])
known = ProtoReflectionDescriptorDatabase(channel)
services = [name for name in known.get_services() if name.startswith("unum.")]
assert "unum.v1.Query" in services, services
health = health_pb2_grpc.HealthStub(channel)
for name in ["", "arrow.flight.protocol.FlightService", *services]:
    answer = health.Check(health_pb2.HealthCheckRequest(service=name), wait_for_ready=True, timeout=30)
    assert answer.status == health_pb2.HealthCheckResponse.SERVING, (name, answer)
try:
    health.Check(health_pb2.HealthCheckRequest(service="unum.v1.Nothing"))
    raise AssertionError("a service that there is not is well")
except grpc.RpcError as error:
    assert error.code() == grpc.StatusCode.NOT_FOUND, error
query = DescriptorPool(known).FindServiceByName("unum.v1.Query")
assert "Execute" in query.methods_by_name, list(query.methods_by_name)
print("\n".join(sorted(services)))
