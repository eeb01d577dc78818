# Image for a BoredMesh node: builds with the Swift toolchain and runs on Debian slim.
ARG SWIFT_IMAGE=swift:6.3-bookworm
ARG RUNTIME_IMAGE=debian:bookworm-slim

FROM ${SWIFT_IMAGE} AS build
RUN apt-get update \
 && apt-get install -y --no-install-recommends pkg-config libsodium-dev liblz4-dev libpcre2-dev \
    libutf8proc-dev libcurl4-openssl-dev libevent-dev libedit-dev libnatpmp-dev libminiupnpc-dev \
    libqrencode-dev zlib1g-dev libzstd-dev libsqlite3-dev opencl-c-headers \
    libjpeg-dev libpng-dev libwebp-dev libgif-dev \
    libjs-markdown-it libjs-highlight.js libjs-katex \
 && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY Package.swift ./
COPY Sources ./Sources
COPY Tests ./Tests
COPY Examples ./Examples
RUN swift build -c release --static-swift-stdlib -Xlinker -s --product bored \
 && cp "$(swift build -c release --static-swift-stdlib -Xlinker -s --show-bin-path)/bored" /bored

FROM ${RUNTIME_IMAGE}
RUN apt-get update \
 && apt-get install -y --no-install-recommends libsodium23 liblz4-1 libpcre2-8-0 libutf8proc2 libstdc++6 \
    zlib1g libzstd1 libsqlite3-0 libjpeg62-turbo libpng16-16 libwebp7 libgif7 \
    libevent-2.1-7 libedit2 libqrencode4 libcurl4 libnatpmp1 libminiupnpc17 \
 && rm -rf /var/lib/apt/lists/*
COPY --from=build /bored /usr/local/bin/bored

# A release's Dockerfile shares everything below.
ARG VERSION=0.3.0
ARG REVISION=unknown
LABEL org.opencontainers.image.title="BoredMesh" \
      org.opencontainers.image.description="Peer-to-peer LLM inference on idle computers" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"
# `--device` needs the OpenCL loader. NVIDIA's container toolkit mounts its driver, but older
# versions omit the file that points the loader to it. Poppler reads the web UI's PDF files.
RUN apt-get update \
 && apt-get install -y --no-install-recommends ca-certificates ocl-icd-libopencl1 \
    poppler-utils poppler-data \
 && rm -rf /var/lib/apt/lists/* \
 && mkdir -p /etc/OpenCL/vendors \
 && echo libnvidia-opencl.so.1 > /etc/OpenCL/vendors/nvidia.icd \
 && useradd --system --uid 10001 --home-dir /data --create-home --shell /usr/sbin/nologin node \
 && chmod 0700 /data
# The locale lets `bored health` draw with Unicode.
ENV BORED_DATA=/data LANG=C.UTF-8
USER node
VOLUME /data
# UDP is for peer traffic, and TCP is for the HTTP API of `bored serve`.
EXPOSE 7777/udp 7777/tcp
STOPSIGNAL SIGTERM
# Queries the node that uses BORED_DATA, whatever its listen address. Exit code 1 means that the
# mesh is missing layers of a model, which does not make this node unhealthy.
HEALTHCHECK --interval=10s --timeout=5s --start-period=15s --retries=3 \
  CMD bored health --here > /dev/null || [ $? = 1 ]
ENTRYPOINT ["/usr/local/bin/bored"]
CMD ["node"]
