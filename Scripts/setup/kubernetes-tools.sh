#!/bin/bash
# Installs the Kubernetes API server, etcd, kubectl and Helm from conda-forge in .build/kubernetes,
# unless these versions are there already.
exec "$(dirname "$0")/conda.sh" kubernetes \
    kubernetes-server=1.34.3 kubernetes-client=1.34.3 kubernetes-helm=4.2.0 etcd=3.4.16
