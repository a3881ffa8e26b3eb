ARG BASE=python:3.15-slim-trixie
FROM ${BASE}
COPY pyproject.toml /project/
COPY src /project/src
COPY wheels /project/wheels
RUN pip install --no-cache-dir /project/wheels/*.whl /project
# Also for other commands in the pod, such as `affinity-driver doctor`.
ENV DRIVER_PROFILE=crypto_driver.profile
ENTRYPOINT ["affinity-driver"]
