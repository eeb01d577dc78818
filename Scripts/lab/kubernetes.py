"""A Kubernetes API server without machines, and processes that imitate its pods. Needs root.

Everything runs in the mount, network and PID namespaces that `isolated` creates, so no packet
leaves them, and every process and mount ends when it returns.
"""

import base64
import http.client
import itertools
import json
import os
import re
import secrets
import shutil
import signal
import subprocess
from pathlib import Path

from lab import ROOT, commands
from lab.commands import JSON, Result, output
from lab.errors import Failure
from lab.namespaces import ip, veth
from lab.waiting import until

TOOLS = ROOT / ".build/kubernetes/bin"
PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def attempt(*command: str | Path, env: dict[str, str] | None = None, text: str = "") -> Result:
    """Runs a command with `text` as its input, and without the caller's environment."""
    return commands.attempt(*command, env=env or {"PATH": PATH}, text=text, seconds=120)


def mount(*arguments: str | Path) -> None:
    output(attempt("mount", *arguments))


class Cluster:
    """etcd and kube-apiserver on loopback. No controller runs, so workloads get no pods."""

    def __init__(self, work: Path) -> None:
        self.work = work
        self.env = {"PATH": PATH, "HOME": str(work), "KUBECONFIG": str(work / "kubeconfig")}

    def start(self) -> None:
        token, key, tokens = secrets.token_hex(16), self.work / "signing.pem", self.work / "tokens"
        tokens.write_text(f"{token},admin,admin,system:masters\n")
        output(attempt("openssl", "genrsa", "-out", key, "2048"))
        self._spawn("etcd", f"--data-dir={self.work}/etcd")
        server = self._spawn(
            "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
            "--service-cluster-ip-range=10.96.0.0/24", f"--cert-dir={self.work}/tls",
            f"--token-auth-file={tokens}", "--authorization-mode=RBAC",
            "--service-account-issuer=https://127.0.0.1", f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
            # The watch cache needs progress notifications that this version of etcd lacks.
            "--watch-cache=false",
        )  # fmt: skip
        authority = f"--certificate-authority={self.work}/tls/apiserver.crt"
        self.kubectl("config", "set-cluster", "lab", "--server=https://127.0.0.1:6443", authority)
        self.kubectl("config", "set-credentials", "admin", f"--token={token}")
        self.kubectl("config", "set-context", "lab", "--cluster=lab", "--user=admin")
        self.kubectl("config", "use-context", "lab")

        def is_ready() -> bool:
            if server.poll() is not None:
                raise Failure("kube-apiserver exited")
            return self.try_kubectl("get", "--raw", "/readyz").returncode == 0

        until("the API server is ready", is_ready, 180)

    def _spawn(self, name: str, *arguments: str) -> subprocess.Popen[bytes]:
        with (self.work / f"{name}.log").open("w") as log:
            command = [str(TOOLS / name), *arguments]
            return subprocess.Popen(command, env=self.env, stdout=log, stderr=log)

    def try_kubectl(self, *arguments: str, given: JSON | None = None) -> Result:
        return attempt(TOOLS / "kubectl", *arguments, env=self.env, text=json.dumps(given))

    def kubectl(self, *arguments: str) -> str:
        return output(self.try_kubectl(*arguments))

    def try_helm(self, *arguments: str | Path) -> Result:
        return attempt(TOOLS / "helm", *arguments, env=self.env)

    def get(self, namespace: str, *what: str) -> JSON:
        found: JSON = json.loads(self.kubectl("get", "-n", namespace, "-o", "json", *what))
        return found

    def secret(self, namespace: str, name: str) -> dict[str, str]:
        data = self.get(namespace, "secret", name)["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def try_admit(self, pod: JSON) -> Result:
        """Submits a pod to validation and admission control, without storing it."""
        options = ["--dry-run=server", "--validate=strict", "--warnings-as-errors", "-o", "json"]
        return self.try_kubectl("create", "-f", "-", *options, given=pod)

    def admit(self, pod: JSON) -> JSON:
        admitted: JSON = json.loads(output(self.try_admit(pod)))
        return admitted


def pod_of(workload: JSON, ordinal: int = 0) -> JSON:
    """The pod that a StatefulSet's or DaemonSet's controller would create."""
    template = json.loads(json.dumps(workload["spec"]["template"]))
    name = f"{workload['metadata']['name']}-{ordinal}"
    template["metadata"].update(name=name, namespace=workload["metadata"]["namespace"])
    for claim in workload["spec"].get("volumeClaimTemplates", []):
        volume = claim["metadata"]["name"]
        template["spec"].setdefault("volumes", []).append(
            {"name": volume, "persistentVolumeClaim": {"claimName": f"{volume}-{name}"}}
        )
    return {"apiVersion": "v1", "kind": "Pod", **template}


class Machine:
    """Provides what pods get from a cluster: an image, volumes, a network and Service names."""

    def __init__(self, cluster: Cluster, bored: Path) -> None:
        self.cluster, self.work = cluster, cluster.work
        self.pods: dict[str, Pod] = {}
        self.numbers = itertools.count(2)
        self.hosts = self.work / "hosts"
        self.hosts.touch()
        found = re.search(r"^ENTRYPOINT (.*)", (ROOT / "Dockerfile").read_text(), re.MULTILINE)
        if not found:
            raise Failure("the Dockerfile has no ENTRYPOINT")
        self.entrypoint: list[str] = json.loads(found[1])
        # The image is this machine's /usr, with the program and its libraries in /usr/local.
        self.local = self.work / "local"
        for name in ("bin", "lib"):
            (self.local / name).mkdir(parents=True)
        shutil.copyfile(bored, self.local / "bin/bored")
        (self.local / "bin/bored").chmod(0o755)
        for name, path in re.findall(r"(\S+) => (/\S+)", output(attempt("ldd", bored))):
            shutil.copyfile(path, self.local / "lib" / name)
        ip("link add pods type bridge", "addr add 10.244.0.1/24 dev pods", "link set pods up")

    def start(self, manifest: JSON) -> "Pod":
        """Runs a pod at a new address, with the persistent volumes of its predecessor."""
        pod = Pod(self, self.cluster.admit(manifest), next(self.numbers))
        self.pods[pod.name] = pod
        self._publish(pod.namespace)
        pod.start()
        return pod

    def _publish(self, namespace: str) -> None:
        """Writes the DNS records of headless Services to the pods' shared hosts file."""
        lines = ["127.0.0.1 localhost\n"]
        for service in self.cluster.get(namespace, "services")["items"]:
            spec, name = service["spec"], service["metadata"]["name"]
            if spec["clusterIP"] == "None" and spec.get("publishNotReadyAddresses"):
                pods = self.selected(service)
                lines += [f"{pod.address} {name}.{namespace}.svc\n" for pod in pods]
        self.hosts.write_text("".join(lines))

    def selected(self, service: JSON) -> list["Pod"]:
        wanted = service["spec"]["selector"].items()
        return [pod for pod in self.pods.values() if wanted <= pod.metadata["labels"].items()]


class Pod:
    """A pod's containers as processes: PID 1 of a namespace, with the user, root file system,
    volumes and environment that the manifest asks for. Seccomp and resource limits are left out."""

    def __init__(self, machine: Machine, manifest: JSON, number: int) -> None:
        self.machine, self.metadata, self.spec = machine, manifest["metadata"], manifest["spec"]
        self.name: str = self.metadata["name"]
        self.namespace: str = self.metadata["namespace"]
        self.container: JSON = self.spec["containers"][0]
        self.address, self.network = f"10.244.0.{number}", f"pod{number}"
        self.directory = machine.work / self.network
        self.directory.mkdir()
        self.log = machine.work / f"{self.name}.log"
        self.volumes = {volume["name"]: self._volume(volume) for volume in self.spec["volumes"]}
        self.env = self._environment(self.container)
        ip(
            f"netns add {self.network}",
            veth(str(os.getpid()), self.network, self.network, "eth0"),
            f"link set {self.network} master pods up",
        )
        ip(
            "link set lo up", f"addr add {self.address}/24 dev eth0", "link set eth0 up",
            namespace=self.network,
        )  # fmt: skip

    def _volume(self, volume: JSON) -> Path:
        """Creates a volume, and applies fsGroup at every mount, as some storage drivers do."""
        claim = volume.get("persistentVolumeClaim", {}).get("claimName")
        path: Path = self.machine.work / claim if claim else self.directory / volume["name"]
        path.mkdir(exist_ok=True)
        if secret := volume.get("secret"):
            data = self.machine.cluster.secret(self.namespace, secret["secretName"])
            for item in secret["items"]:
                (path / item["path"]).write_text(data[item["key"]])
                (path / item["path"]).chmod(secret["defaultMode"])
        for file in [path, *path.rglob("*")]:
            os.chown(file, -1, self.spec["securityContext"]["fsGroup"])
            added = (0o440 if secret else 0o660) | (0o2110 if file.is_dir() else 0)
            file.chmod(file.stat().st_mode | added)
        return path

    def _environment(self, container: JSON) -> dict[str, str]:
        cluster = self.machine.cluster
        env = {"PATH": PATH, "LD_LIBRARY_PATH": "/usr/local/lib"}
        for source in container.get("envFrom", []):
            env |= cluster.secret(self.namespace, source["secretRef"]["name"])
        for variable in container.get("env", []):
            source = variable.get("valueFrom", {})
            if secret := source.get("secretKeyRef"):
                value = cluster.secret(self.namespace, secret["name"])[secret["key"]]
            elif field := source.get("fieldRef"):
                value = self.metadata[field["fieldPath"].removeprefix("metadata.")]
            else:
                value = variable.get("value", "")
            env[variable["name"]] = value
        return env

    def _root(self, container: JSON) -> Path:
        root: Path = self.directory / f"root-{container['name']}"
        root.mkdir()
        mount("-t", "tmpfs", "-o", "mode=755", "tmpfs", root)

        def bind(source: Path, target: str, mode: str = "ro") -> None:
            place = root / target.lstrip("/")
            place.parent.mkdir(parents=True, exist_ok=True)
            if source.is_dir():
                place.mkdir(exist_ok=True)
            else:
                place.touch()
            mount("-o", f"bind,{mode}", source, place)

        for name in ("/usr", "/bin", "/lib", "/lib64", "/sys", "/dev/null", "/dev/urandom"):
            if os.path.exists(name):
                bind(Path(name), name)
        bind(self.machine.local, "/usr/local")
        bind(self.machine.hosts, "/etc/hosts")
        (root / "etc/nsswitch.conf").write_text("hosts: files\n")
        (root / "etc/host.conf").write_text("multi on\n")
        (root / "proc").mkdir()
        for volume in container["volumeMounts"]:
            mode = "ro" if volume.get("readOnly") else "rw"
            bind(self.volumes[volume["name"]], volume["mountPath"], mode)
        if container["securityContext"]["readOnlyRootFilesystem"]:
            mount("-o", "remount,ro", root)
        return root

    def _as_user(self) -> list[str]:
        context = self.spec["securityContext"]
        return [
            "setpriv", f"--reuid={context['runAsUser']}", f"--regid={context['runAsGroup']}",
            f"--groups={context['fsGroup']}", "--bounding-set=-all", "--no-new-privs",
        ]  # fmt: skip

    def _command(self, container: JSON) -> list[str]:
        return [
            "nsenter", f"--net=/run/netns/{self.network}", "unshare", "--pid", "--fork",
            "--mount-proc", f"--root={self._root(container)}", *self._as_user(),
            *container.get("command", self.machine.entrypoint), *container.get("args", []),
        ]  # fmt: skip

    def start(self) -> None:
        for container in self.spec.get("initContainers", []):
            output(attempt(*self._command(container), env=self._environment(container)))
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                self._command(self.container), env=self.env, stdin=subprocess.DEVNULL, stdout=log,
                stderr=log,
            )  # fmt: skip

    @property
    def pid(self) -> int:
        """The ID of the container's first process, as the lab sees it."""
        children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")
        return int(until(f"{self.name} has a process", children.read_text, 10))

    def wait_until_started(self) -> None:
        def has_started() -> bool:
            if self.process.poll() is not None:
                raise Failure(f"{self.name} exited with {self.process.returncode}")
            return self.passes("startupProbe")

        until(f"{self.name} passes its startup probe", has_started, 120)

    def execute(self, *command: str) -> Result:
        """Runs a command in the container, as `kubectl exec` does."""
        enter = ["nsenter", f"--target={self.pid}", "--mount", "--net", "--pid", "--root", "--wd"]
        return attempt(*enter, *self._as_user(), *command, env=self.env)

    def passes(self, kind: str) -> bool:
        probe = self.container[kind]
        if "exec" in probe:
            return self.execute(*probe["exec"]["command"]).returncode == 0
        try:
            return self.request(probe["httpGet"]["port"], probe["httpGet"]["path"])[0] == 200
        except OSError:
            return False

    def request(
        self, port_name: str, path: str, headers: dict[str, str] | None = None, body: str = ""
    ) -> tuple[int, bytes]:
        """Sends an HTTP request from outside the pod, and returns the status and the body."""
        ports = {port["name"]: port["containerPort"] for port in self.container["ports"]}
        connection = http.client.HTTPConnection(self.address, ports[port_name], timeout=120)
        try:
            connection.request("POST" if body else "GET", path, body or None, headers or {})
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()

    def delete(self, how: signal.Signals = signal.SIGTERM) -> int:
        """Signals the container, removes the pod from the network, and returns the exit code."""
        os.kill(self.pid, how)
        try:
            code = self.process.wait(self.spec["terminationGracePeriodSeconds"])
        except subprocess.TimeoutExpired:
            raise Failure(f"{self.name} outlived its grace period") from None
        ip(f"link delete {self.network}")
        del self.machine.pods[self.name]
        return code
