# Creates the empty site for kubernetes.yaml. Run it once. It fails, and changes nothing, if the site already exists.
apiVersion: batch/v1
kind: Job
metadata:
  name: tidewire-init
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 10001
      containers:
        - name: init
          image: registry.example/tidewire:0.7.0
          args: [site, init, -c, /etc/tidewire/tidewire.toml]
          env:
            - name: TIDEWIRE__SITE__NODE
              value: init
          volumeMounts:
            - name: data
              mountPath: /var/lib/tidewire
            - name: config
              mountPath: /etc/tidewire
            - name: secrets
              mountPath: /etc/tidewire-secrets
      volumes:
        - name: data
          emptyDir: {}
        - name: config
          configMap:
            name: tidewire
        - name: secrets
          secret:
            secretName: tidewire
            defaultMode: 0440
