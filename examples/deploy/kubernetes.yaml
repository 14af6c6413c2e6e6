# Five nodes in the namespace `yakt`. README.md shows how to create the Secret.
apiVersion: v1
kind: Service
metadata:
  name: nodes
  namespace: yakt
spec:
  clusterIP: None
  # A node is ready only after it has found its peers by these names.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: yakt
  ports:
    - name: raft
      port: 5010
    - name: https
      port: 5011
    # Brokers must reach the leader by its own name, so the Service `api` lacks this port.
    - name: kafka
      port: 5012
---
# Clients use this Service, which leads only to nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: api
  namespace: yakt
spec:
  selector:
    app.kubernetes.io/name: yakt
  ports:
    - name: https
      port: 5011
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: yakt
  namespace: yakt
spec:
  # Five nodes survive the loss of two. Maintenance takes one, and leaves the other for a failure.
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: yakt
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: yakt
  namespace: yakt
spec:
  serviceName: nodes
  replicas: 5
  # By default, the second pod starts when the first is ready. But no node is ready without a
  # majority, so the cluster would never start. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: yakt
  template:
    metadata:
      labels:
        app.kubernetes.io/name: yakt
    spec:
      # A clean stop takes up to 16 s.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      # One machine must not take a majority with it. This needs at least three machines.
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          minDomains: 3
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: yakt
      containers:
        - name: yakt
          # Replace this with the name under which you pushed the image, and remove the policy. An
          # image of this name in a public registry is a stranger's.
          image: yakt
          imagePullPolicy: Never
          # A node finds its own entry by the name of its pod. Ids begin at 1, and pods at 0.
          args:
            - node
            - --ensemble=1/yakt-0.nodes.yakt.svc:5010
            - --ensemble=2/yakt-1.nodes.yakt.svc:5010
            - --ensemble=3/yakt-2.nodes.yakt.svc:5010
            - --ensemble=4/yakt-3.nodes.yakt.svc:5010
            - --ensemble=5/yakt-4.nodes.yakt.svc:5010
            - --cluster-key=/etc/yakt/cluster.key
            - --http-name=api.yakt.svc
            - --log-format=json
            # Only Kafka needs the other flags. Name the release of your oldest broker.
            - --kafka=0.0.0.0:5012
            - --kafka-release=4.4
            # A cluster of an earlier release enforces ACLs only with this flag.
            - --kafka-authorizer
          # These are for commands such as `kubectl exec yakt-0 -- yakt status`.
          env:
            - name: YAKT_ADDR
              value: "localhost:5011"
            - name: YAKT_CLUSTER_KEY
              value: /etc/yakt/cluster.key
          ports:
            - name: raft
              containerPort: 5010
            - name: https
              containerPort: 5011
            - name: kafka
              containerPort: 5012
          # A node may need minutes to load a large snapshot.
          startupProbe:
            httpGet:
              scheme: HTTPS
              port: https
              path: /healthz
            periodSeconds: 5
            failureThreshold: 60
          # This must not be /readyz: the loss of a majority would then restart the survivors.
          livenessProbe:
            httpGet:
              scheme: HTTPS
              port: https
              path: /healthz
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              scheme: HTTPS
              port: https
              path: /readyz
            periodSeconds: 5
            timeoutSeconds: 5
          # The default quota follows the limit on memory. There is no limit on the processor,
          # because a throttled leader misses its heartbeats.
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
              drop: ["ALL"]
          volumeMounts:
            - name: data
              mountPath: /data
            # Without subPath, a changed Secret reaches the running node.
            - name: secrets
              mountPath: /etc/yakt
              readOnly: true
      volumes:
        - name: secrets
          secret:
            secretName: yakt
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 5Gi
