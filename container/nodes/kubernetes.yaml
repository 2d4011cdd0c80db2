# One site on two nodes, with an S3 bucket as its store. See "Containers and Kubernetes" in docs/operate/nodes.md.
#
# Before you apply this file, set the image, the bucket and its region, and create the Secret `tidewire`.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tidewire
data:
  tidewire.toml: |
    [cluster]
    id = "eu-west"
    data_dir = "/var/lib/tidewire/data"

    [listen]
    http = "0.0.0.0:7401"
    replication = "0.0.0.0:7400"
    token_file = "/etc/tidewire-secrets/token"
    insecure_plaintext = true # No TLS between pods. Use this only on a network that you trust.

    [stores.bucket]
    type = "s3"
    url = "s3://acme-tidewire/production"
    region = "eu-west-1"
    credentials = "file"
    credentials_file = "/etc/tidewire-secrets/bucket"

    # The StatefulSet sets site.node and site.url in the environment.
    [site]
    store = "bucket"

    [[trees]]
    name = "orders"
---
# The address for clients. Every node answers every request.
apiVersion: v1
kind: Service
metadata:
  name: tidewire
spec:
  selector:
    app: tidewire
  ports:
    - name: http
      port: 7401
---
# Gives each pod the DNS name under which the other one reaches it, even before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: tidewire-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: tidewire
  ports:
    - name: http
      port: 7401
    - name: replication
      port: 7400
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tidewire
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: tidewire
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tidewire
spec:
  serviceName: tidewire-nodes
  replicas: 2
  podManagementPolicy: Parallel
  # Gives a restarted standby time to download the latest checkpoint before the other pod is replaced.
  minReadySeconds: 30
  selector:
    matchLabels:
      app: tidewire
  template:
    metadata:
      labels:
        app: tidewire
    spec:
      terminationGracePeriodSeconds: 180
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app: tidewire
      containers:
        - name: tidewire
          image: registry.example/tidewire:0.7.0
          env:
            - name: TIDEWIRE__SITE__NODE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: TIDEWIRE__SITE__URL
              value: http://$(TIDEWIRE__SITE__NODE).tidewire-nodes:7401
          ports:
            - name: http
              containerPort: 7401
            - name: replication
              containerPort: 7400
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            timeoutSeconds: 5
          # A standby is not ready while the site has no owner. It stays in the Service for 20 seconds, which is longer
          # than a takeover, so that it can hold the requests in the meantime.
          readinessProbe:
            httpGet:
              path: /readyz?sinks=false
              port: http
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 4
          # A standby needs as much memory as the owner when it takes over.
          resources:
            requests:
              cpu: "1"
              memory: 2Gi
            limits:
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/tidewire
            - name: config
              mountPath: /etc/tidewire
            - name: secrets
              mountPath: /etc/tidewire-secrets
      volumes:
        - name: config
          configMap:
            name: tidewire
        - name: secrets
          secret:
            secretName: tidewire
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi
