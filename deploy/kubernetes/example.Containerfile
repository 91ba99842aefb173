# The image of example.yaml. From the repository root:
#
#     podman build --file deploy/kubernetes/example.Containerfile --tag unum-example .

FROM docker.io/library/debian:bookworm-slim
RUN apt-get update \
    && apt-get install --yes --no-install-recommends python3 \
    && rm -rf /var/lib/apt/lists/*
COPY client/python/src/unum_client /app/unum_client
COPY client/python/examples/pod.py /app/
USER 10004:10004
CMD ["python3", "/app/pod.py"]
