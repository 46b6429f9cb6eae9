# An image with the programs kv, guard and balance. Build the image from the project's root:
#
#   make package
#   docker build -f deploy/Dockerfile -t localhost/understudy:0.2.0 build/packages
#
# BASE must be the Debian release on which the package was built. See docs/operate/kubernetes.md.
ARG BASE=docker.io/library/debian:12-slim
FROM ${BASE}

COPY understudy_*.deb /tmp/
# The user has a fixed number, because Kubernetes can verify runAsNonRoot only for a number.
RUN useradd --uid 10001 --user-group --home-dir /var/lib/understudy --shell /usr/sbin/nologin understudy \
 && install -d -o understudy -g understudy /var/lib/understudy \
 && apt-get update \
 && apt-get install -y --no-install-recommends /tmp/understudy_*.deb \
 && rm -rf /tmp/understudy_*.deb /var/lib/apt/lists/*

USER 10001:10001
WORKDIR /var/lib/understudy
CMD ["kv", "--help"]
