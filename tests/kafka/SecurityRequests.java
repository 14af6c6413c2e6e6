import java.util.ArrayList;
import java.util.List;
import org.apache.kafka.common.message.*;
import org.apache.kafka.image.MetadataImage;

/** Adds the requests about ACLs, quotas and SCRAM users. */
class SecurityRequests extends Requests {
  SecurityRequests(long seed, MetadataImage image, String clusterId) {
    super(seed, image, clusterId);
  }

  @Override
  Request anyRequest() {
    return switch (random.nextInt(40)) {
      case 0, 1 ->
          new Request(new CreateAclsRequestData().setCreations(some(this::acl)), version(1, 3));
      case 2 ->
          new Request(new DeleteAclsRequestData().setFilters(some(this::filter)), version(1, 3));
      case 3, 4 -> alterQuotas();
      case 5 -> alterUsers();
      default -> super.anyRequest();
    };
  }

  byte code(Integer... choices) {
    return any(choices).byteValue();
  }

  String resourceName() {
    return oneIn(20) ? "" : any("a", "ab", "*", "kafka-cluster");
  }

  String principal() {
    return oneIn(20) ? "alice" : any("User:alice", "User:*", "Group:staff");
  }

  String host() {
    return oneIn(6)
        ? any(
            "",
            "10.0.0.0/33",
            "10.0.0/8",
            "host/8",
            "10.0.0.0/",
            "::/129",
            "10.0.0.0/-1",
            "10.0.0.0/+8",
            "::ffff:10.0.0.0/104")
        : any("*", "*", "10.0.0.1", "10.0.0.0/8", "10.0.0.1/8", "0.0.0.0/0", "2001:db8::/32");
  }

  CreateAclsRequestData.AclCreation acl() {
    return new CreateAclsRequestData.AclCreation()
        .setResourceType(code(2, 2, 2, 3, 4, 5, 6, 7))
        .setResourceName(resourceName())
        .setResourcePatternType(code(3, 4))
        .setPrincipal(principal())
        .setHost(host())
        .setOperation(code(2, 3, 4, 14, 15))
        .setPermissionType(code(2, 3));
  }

  DeleteAclsRequestData.DeleteAclsFilter filter() {
    return new DeleteAclsRequestData.DeleteAclsFilter()
        .setResourceTypeFilter(code(1, 2, 3))
        .setResourceNameFilter(oneIn(3) ? null : resourceName())
        .setPatternTypeFilter(code(1, 2, 3, 4))
        .setPrincipalFilter(oneIn(3) ? principal() : null)
        .setHostFilter(oneIn(3) ? host() : null)
        .setOperation(code(1, 1, 2, 3))
        .setPermissionType(code(1, 1, 2, 3));
  }

  Request alterQuotas() {
    var entity = new ArrayList<AlterClientQuotasRequestData.EntityData>();
    var kinds = some(() -> oneIn(20) ? "other" : any("user", "client-id", "ip"));
    for (var kind : kinds.stream().distinct().toList()) {
      var name = oneIn(20) ? "" : kind.equals("ip") ? any(null, "10.0.0.1", "::1") : any(null, "a");
      entity.add(
          new AlterClientQuotasRequestData.EntityData().setEntityType(kind).setEntityName(name));
    }
    var entry =
        new AlterClientQuotasRequestData.EntryData().setEntity(entity).setOps(some(this::quota));
    var request = new AlterClientQuotasRequestData().setEntries(List.of(entry));
    return new Request(request.setValidateOnly(oneIn(6)), version(0, 1));
  }

  /** The legal values are so high that they never throttle this client. */
  AlterClientQuotasRequestData.OpData quota() {
    return new AlterClientQuotasRequestData.OpData()
        .setKey(
            any(
                "producer_byte_rate",
                "consumer_byte_rate",
                "request_percentage",
                "controller_mutation_rate",
                "connection_creation_rate",
                "other"))
        .setValue(any(-1.0, 0.0, 1e6, 2e6, 1e6 + 0.5, 1e10, 1e20))
        .setRemove(oneIn(4));
  }

  Request alterUsers() {
    var request = new AlterUserScramCredentialsRequestData();
    var names = some(() -> oneIn(15) ? "" : any("alice", "bob", "carol"));
    // YAKt reports a repeated user before a missing credential.
    boolean mayDelete = names.stream().distinct().count() == names.size();
    for (var name : names) {
      byte mechanism = oneIn(15) ? code(0, 3) : code(1, 2);
      if (mayDelete && oneIn(3)) {
        request
            .deletions()
            .add(
                new AlterUserScramCredentialsRequestData.ScramCredentialDeletion()
                    .setName(name)
                    .setMechanism(mechanism));
      } else {
        request
            .upsertions()
            .add(
                new AlterUserScramCredentialsRequestData.ScramCredentialUpsertion()
                    .setName(name)
                    .setMechanism(mechanism)
                    .setIterations(oneIn(8) ? any(4095, 16385) : any(4096, 16384))
                    .setSalt(new byte[] {code(1, 2)})
                    .setSaltedPassword(new byte[] {code(3, 4)}));
      }
    }
    return new Request(request, 0);
  }
}
