{{/* The address of all interfaces, and that of the pod, as hosts before a port. */}}
{{- define "ottla.anyHost" }}{{ ternary "[::]" "0.0.0.0" .Values.ipv6 }}{{ end }}
{{- define "ottla.podHost" }}{{ ternary "[$(POD_IP)]" "$(POD_IP)" .Values.ipv6 }}{{ end }}

{{/* The HTTP listeners for applications that are on, as a JSON map from the section of their settings to their port. */}}
{{- define "ottla.httpPorts" -}}
{{- $ports := dict -}}
{{- if (.Values.schemaRegistry).enabled }}{{ $_ := set $ports "registry" "8081" }}{{ end -}}
{{- if (.Values.restApi).enabled }}{{ $_ := set $ports "rest" "8082" }}{{ end -}}
{{- if (.Values.icebergCatalog).enabled }}{{ $_ := set $ports "iceberg" "8181" }}{{ end -}}
{{ toJson $ports }}
{{- end }}

{{/* The settings that are the same in all pods of a role, as a JSON map from `section.key` to a string. */}}
{{- define "ottla.settings" -}}
{{- $any := include "ottla.anyHost" . -}}
{{- $protocol := include "ottla.protocol" . -}}
{{- $store := .Values.objectStore -}}
{{- $all := dict "node.data_dir" "/ottla-data" "rpc.listen" (print $any ":9093") "admin.listen" (print $any ":9094") -}}
{{- $all = merge $all (dict "admin.monitoring_listen" (print $any ":9097") "kafka.security_protocol" $protocol) -}}
{{- $all = merge $all (dict "object_store.url" $store.url "object_store.region" $store.region "object_store.endpoint" $store.endpoint) -}}
{{- if (.Values.serviceMonitor).topicsAndGroups }}{{ $_ := set $all "monitoring.expose_names" "true" }}{{ end -}}
{{- range $api, $port := include "ottla.httpPorts" . | fromJson }}{{ $_ := set $all (print $api ".listen") (print $any ":" $port) }}{{ end -}}
{{- if hasPrefix "http://" $store.endpoint }}{{ $_ := set $all "object_store.allow_http" "true" }}{{ end -}}

{{- if not .Values.singleNode -}}
{{- $controllers := list -}}
{{- range $id := until (int .Values.controllers.replicas) -}}
{{- $controllers = append $controllers (printf "%d@%s-controller-%d.%s:9093" $id (include "ottla.fullname" $) $id (include "ottla.controllerDomain" $)) -}}
{{- end -}}
{{- $_ := set $all "node.controllers" (join "," $controllers) -}}
{{- end -}}

{{- if .Values.tls.enabled -}}
{{- $all = merge $all (dict "tls.certificate_file" "/etc/ottla/tls/tls.crt" "tls.key_file" "/etc/ottla/tls/tls.key" "tls.ca_file" "/etc/ottla/tls/ca.crt") -}}
{{- /* The brokers' wildcard can also be in the certificates of other pods of the namespace. */ -}}
{{- $_ := set $all "rpc.allowed_names" (print "*." (include "ottla.controllerDomain" .)) -}}
{{- end -}}
{{- if include "ottla.passwordSecret" . -}}
{{- $all = merge $all (dict "security.bootstrap_user" .Values.auth.bootstrapUser "security.bootstrap_password_file" "/etc/ottla/password/password") -}}
{{- end -}}
{{- if .Values.auth.enabled -}}
{{- $all = merge $all (dict "security.authorization" (toString .Values.auth.authorization) "security.sasl_mechanisms" (join "," .Values.auth.mechanisms)) -}}
{{- $_ := set $all "security.super_users" (join ";" .Values.auth.superUsers) -}}
{{- end -}}

{{- $listeners := list -}}
{{- $protocols := list -}}
{{- $clientZones := list -}}
{{- $fullname := include "ottla.fullname" . -}}
{{- $domain := include "ottla.serviceDomain" . -}}
{{- $fallbacks := list (printf "%s://%s.%s:9092" $protocol $fullname $domain) -}}
{{- $inside := list $protocol -}}
{{- range $zone := include "ottla.zones" . | fromJsonArray -}}
{{- if $zone.name -}}
{{- $inside = append $inside $zone.listener -}}
{{- $listeners = append $listeners (printf "%s://%s:%d" $zone.listener $any (int $zone.port)) -}}
{{- $protocols = append $protocols (printf "%s:%s" $zone.listener $protocol) -}}
{{- $clientZones = append $clientZones (printf "%s=%s" $zone.listener $zone.name) -}}
{{- $fallbacks = append $fallbacks (printf "%s://%s%s.%s:9092" $zone.listener $fullname $zone.suffix $domain) -}}
{{- end -}}
{{- end -}}
{{- $balanced := list -}}
{{- if eq (include "ottla.advertise" .) "zoneService" -}}
{{- $balanced = $inside -}}
{{- /* The advertised Services are lasting addresses themselves. */ -}}
{{- $fallbacks = list -}}
{{- end -}}
{{- if ne .Values.external.type "none" -}}
{{- $listeners = append $listeners (printf "OUTSIDE://%s:9096" $any) -}}
{{- $protocols = append $protocols (print "OUTSIDE:" $protocol) -}}
{{- $balanced = append $balanced "OUTSIDE" -}}
{{- end -}}
{{- if .Values.singleNode -}}
{{- $listeners = append $listeners "FORWARDED://127.0.0.1:9095" -}}
{{- $protocols = append $protocols (print "FORWARDED:" $protocol) -}}
{{- end -}}
{{- $added := dict "kafka.listeners" $listeners "kafka.listener_protocols" $protocols "kafka.client_zones" $clientZones "kafka.balanced_listeners" $balanced -}}
{{- $_ := set $added "kafka.listener_namespaces" (ternary list (list (print "OUTSIDE:" .Values.external.namespace)) (empty .Values.external.namespace)) -}}
{{- range $setting, $file := dict "kafka.listener_certificate_file" "tls.crt" "kafka.listener_key_file" "tls.key" -}}
{{- $_ := set $added $setting (ternary list (list (print "OUTSIDE:/etc/ottla/outside-tls/" $file)) (empty (include "ottla.outsideTlsSecret" $))) -}}
{{- end -}}
{{- if .Values.ipv6 }}{{ $_ := set $all "kafka.ipv6_prefix_length" "128" }}{{ end -}}
{{- if not .Values.singleNode }}{{ $_ := set $all "kafka.fallback_addresses" (join "," $fallbacks) }}{{ end -}}
{{- range $name, $items := $added }}{{ $_ := set $all $name (join "," $items) }}{{ end -}}
{{- $all = merge $all (dict "kafka.listen" (print $any ":9092") "kafka.advertise_domain" (include "ottla.brokerDomain" .)) -}}

{{- range $section, $keys := .Values.settings -}}
{{- range $key, $value := $keys -}}
{{- $name := printf "%s.%s" $section $key -}}
{{- $items := ternary (list (get $all $name)) list (hasKey $added $name) | compact -}}
{{- /* toJson writes a large number without an exponent. */ -}}
{{- range ternary $value (list $value) (kindIs "slice" $value) -}}
{{- $items = append $items (ternary . (toJson .) (kindIs "string" .)) -}}
{{- end -}}
{{- if eq $name "kafka.balanced_listeners" }}{{ $items = join "," $items | splitList "," | uniq }}{{ end -}}
{{- $_ := set $all $name (join (ternary ";" "," (eq $name "security.super_users")) $items) -}}
{{- end -}}
{{- end -}}
{{ toJson $all }}
{{- end }}

{{/*
The data of a ConfigMap: (list $ IS_OF_BROKERS). The brokers have a second one, with the settings that concern only them.
A change of it restarts no controller.
*/}}
{{- define "ottla.variables" -}}
{{- $ofBrokers := "^(produce|fetch|cache|groups|consumer_groups|registry|rest)\\.|^kafka\\.(listen|advertise|client_zones|balanced|fallback)|^iceberg\\.listen" -}}
{{- $variables := dict -}}
{{- range $name, $value := include "ottla.settings" (first .) | fromJson -}}
{{- if and $value (eq (regexMatch $ofBrokers $name) (last $)) -}}
{{- $_ := set $variables (print "OTTLA__" (replace "." "__" $name | upper)) $value -}}
{{- end -}}
{{- end -}}
{{ toYaml $variables }}
{{- end }}

{{/* Not empty when the hook only shows the topics that it would prune. To a renderer, a revert looks like an upgrade. */}}
{{- define "ottla.holdsTopicsBack" -}}
{{- if and (has "topics" .Values.prune) (not .Values.allowRenderedPrune) }}{{ include "ottla.isOnlyRendered" . }}{{ end -}}
{{- end }}

{{/* Users with the files of their Secrets, as JSON: (list FOLDER USERS). */}}
{{- define "ottla.declaredUsers" -}}
{{- $users := list -}}
{{- range $index, $user := last . -}}
{{- $file := ternary (dict "passwordFile" (printf "/etc/ottla/%s/%d" (first $) $index)) dict (hasKey $user "passwordSecret") -}}
{{- $users = append $users (merge $file (omit $user "passwordSecret")) -}}
{{- end -}}
{{ toJson $users }}
{{- end }}

{{/* The manifest for `ottla apply`: (list $ IS_PRUNED). It has the lists that are pruned, or the others. */}}
{{- define "ottla.manifest" -}}
{{- $values := (first .).Values -}}
{{- $users := include "ottla.declaredUsers" (list "users" $values.users) | fromJsonArray -}}
{{- $namespaces := list -}}
{{- range $index, $namespace := $values.namespaces -}}
{{- $own := include "ottla.declaredUsers" (list (printf "namespaces/%d" $index) $namespace.users) | fromJsonArray -}}
{{- $namespaces = append $namespaces (merge (ternary dict (dict "users" $own) (empty $own)) (omit $namespace "users")) -}}
{{- end -}}
{{- $prune := ternary $values.prune (without $values.prune "topics") (empty (include "ottla.holdsTopicsBack" (first .))) -}}
{{- $manifest := dict -}}
{{- range $kind, $entries := dict "topics" $values.topics "users" $users "acls" $values.acls "quotas" $values.quotas "schemas" ($values.schemas | default list) "aliases" ($values.aliases | default list) "pipelines" ($values.pipelines | default list) "namespaces" $namespaces -}}
{{- $isPruned := has $kind $prune -}}
{{- if and (eq $isPruned (last $)) (or $entries $isPruned) }}{{ $_ := set $manifest $kind $entries }}{{ end -}}
{{- end -}}
{{- /* The pruned lists are applied last, and an alias or a pipeline needs its topic. */ -}}
{{- if and (not (last .)) $values.topics (or $values.aliases $values.pipelines $namespaces) }}{{ $_ := set $manifest "topics" $values.topics }}{{ end -}}
{{- if and (not (last .)) $values.aliases $values.pipelines }}{{ $_ := set $manifest "aliases" $values.aliases }}{{ end -}}
{{- if $manifest }}{{ toPrettyJson $manifest }}{{ end -}}
{{- end }}
