# The driver's image, for the NIC and the FPGA profile: docker build -f driver/Dockerfile
# -t localhost/sharing-affinity/driver:0.9.0 .   Root, since it binds sockets in the kubelet's folders.
# Without Docker: make images (e2e/images/archives.py makes the same from Debian's packages).
ARG BASE=python:3.15-slim-trixie

FROM ${BASE} AS dependencies
# For a mirror of PyPI: --build-arg PIP_INDEX_URL=https://mirror.example.com/simple
ARG PIP_INDEX_URL
ARG PIP_EXTRA_INDEX_URL
ARG PIP_TRUSTED_HOST
ENV PIP_NO_CACHE_DIR=1
WORKDIR /src
COPY pyproject.toml uv.lock ./
COPY tools/bootstrap.py tools/
RUN python -c 'from tools.bootstrap import create, export, install; create(); install(export("--extra=driver"), "--target=/app")' \
 && rm -rf /app/bin

FROM ${BASE}
ENV PYTHONPATH=/app PYTHONDONTWRITEBYTECODE=1
COPY --from=dependencies /app /app
COPY operator/kubernetes_cel /app/kubernetes_cel
COPY operator/sharing_affinity /app/sharing_affinity
COPY LICENSE /app/sharing_affinity/LICENSE
COPY driver/affinity_driver /app/affinity_driver
COPY driver/entrypoint /usr/local/bin/affinity-driver
# COPY keeps the modes and line ends of the clone, which may have umask 027 or CRLF.
RUN chmod -R u=rwX,go=rX /app/kubernetes_cel /app/sharing_affinity /app/affinity_driver \
 && sed -i 's/\r$//' /usr/local/bin/affinity-driver && chmod 755 /usr/local/bin/affinity-driver
# Containers cannot write bytecode, and the base image has none for the standard library.
RUN python -m compileall -q -j0 --invalidation-mode=unchecked-hash \
    -x '/(tests?|site-packages)/|/kubernetes/(aio|client/api|client/models)/(?!__init__)' /app /usr/local/lib/python3*
ENTRYPOINT ["/usr/local/bin/affinity-driver"]
