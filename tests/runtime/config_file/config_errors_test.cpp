// Unit tests for the exact text of configuration errors. The error messages are part of the user
// interface.
#include <understudy/config.hpp>

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

namespace {

const understudy::config_schema redis_schema{{"kv"}, {"redis"}};

std::string parse_error_of(std::string_view text) {
  auto config = understudy::parse_config(text, "demo.toml", redis_schema);
  return config ? "accepted" : config.error().text;
}

// Returns the error for `text` appended to a valid three-line header, so `text` starts in line 4.
std::string after_cluster(const std::string& text) {
  return parse_error_of("[cluster]\nname = \"demo\"\n[service.kv]\n" + text);
}

// Returns the error for `text` appended to a valid header and node, so `text` starts in line 8.
std::string after_node(const std::string& text) {
  return after_cluster("[[node]]\nname = \"a\"\naddress = \"127.0.0.1:7101\"\ndata = \"data/a\"\n" +
                       text);
}

TEST(ConfigError, ReportsUnknownKeysWithSuggestion) {
  EXPECT_EQ(after_cluster("[[node]]\nname = \"a\"\nadress = \"127.0.0.1:7101\"\n"),
            "demo.toml:6: node.adress: unknown key (did you mean address?)");
  EXPECT_EQ(parse_error_of("[cluster]\nname = \"x\"\nprofil = \"lan\"\n"),
            "demo.toml:3: cluster.profil: unknown key (did you mean profile?)");
  EXPECT_EQ(parse_error_of("[custer]\n"),
            "demo.toml:1: custer: unknown key (did you mean cluster?)");
  EXPECT_EQ(after_node("rediss = \"127.0.0.1:6101\"\n"),
            "demo.toml:8: node.rediss: unknown key (did you mean redis?)");
  EXPECT_EQ(
      after_node("rack = \"x\"\n"),
      "demo.toml:8: node.rack: unknown key; known are name, address, listen, admin, data, tls, "
      "certificate_name, audit_file, priority, memory_max, zone, host, weight, threads, "
      "http_threads or "
      "redis");
}

TEST(ConfigError, RejectsInvalidWitnesses) {
  const auto error_with = [](const std::string& witnesses) {
    std::string text = "witnesses = " + witnesses + "\n";
    for (const std::string node : {"a", "b", "c"})
      text += "[[node]]\nname = \"" + node +
              "\"\naddress = \"127.0.0.1:" + std::to_string(7000 + node.front()) +
              "\"\ndata = \"data/" + node + "\"\n";
    return after_cluster(text);
  };
  EXPECT_EQ(error_with("[\"c\"]"), "accepted");
  EXPECT_EQ(error_with("\"c\""),
            "demo.toml:4: service.kv.witnesses: must be an array of strings, is a string");
  EXPECT_EQ(error_with("[\"d\"]"), "demo.toml:4: service.kv.witnesses: there is no node \"d\"");
  EXPECT_EQ(error_with("[\"c\", \"c\"]"),
            "demo.toml:4: service.kv.witnesses: \"c\" is listed twice");
  EXPECT_EQ(error_with("[\"b\", \"c\"]"),
            "demo.toml:4: service.kv.witnesses: fewer than half of the nodes may be witnesses, so "
            "that every majority includes a full replica: 2 of 3");
}

TEST(ConfigError, RejectsInvalidPriorities) {
  EXPECT_EQ(after_node("priority = 100\n"), "accepted");
  EXPECT_EQ(after_node("priority = 0\n"),
            "demo.toml:8: node.priority: must be from 1 to 100, because every node with records "
            "can lead; write 1, and give the nodes that should lead a higher priority");
  EXPECT_EQ(after_node("priority = -1\n"),
            "demo.toml:8: node.priority: must be from 1 to 100, is -1");
  EXPECT_EQ(after_node("priority = 101\n"),
            "demo.toml:8: node.priority: must be from 1 to 100, is 101");
  EXPECT_EQ(after_node("priority = \"high\"\n"),
            "demo.toml:8: node.priority: must be an integer, is a string");
}

TEST(ConfigError, RejectsInvalidMemoryLimits) {
  for (const std::string size : {"\"2GiB\"", "\"512Mi\"", "\"1 GB\"", "268435456"})
    EXPECT_EQ(after_node("memory_max = " + size + "\n"), "accepted") << size;
  for (const std::string size : {"\"1.5GiB\"", "\"2gb\"", "\"\"", "-1", "true", "\"99999999TiB\""})
    EXPECT_EQ(after_node("memory_max = " + size + "\n"),
              "demo.toml:8: node.memory_max: must be a whole number with a unit, such as "
              "\"512MiB\" or \"2GiB\"");
  EXPECT_EQ(after_node("memory_max = \"128MB\"\n"),
            "demo.toml:8: node.memory_max: must be at least 128MiB, is 128MB");
}

TEST(ConfigError, RejectsHttpThreadsThatWouldHaveNoEffect) {
  const std::string admin = "admin = \"127.0.0.1:8101\"\n";
  EXPECT_EQ(after_node("threads = 8\n"), "accepted");
  EXPECT_EQ(after_node("threads = 0\n"), "demo.toml:8: node.threads: must be from 1 to 1024, is 0");
  EXPECT_EQ(after_node(admin + "http_threads = 4\n"), "accepted");
  EXPECT_EQ(after_node(admin + "http_threads = 0\n"),
            "demo.toml:9: node.http_threads: must be from 1 to 64, is 0");
  EXPECT_EQ(after_node("http_threads = 4\n"),
            "demo.toml:8: node.http_threads: the node serves no HTTP; add the key admin or http, "
            "or remove "
            "this key");
}

TEST(ConfigError, RejectsInvalidPartitionCounts) {
  EXPECT_EQ(after_cluster("partitions = 0\n"),
            "demo.toml:4: service.kv.partitions: must be from 1 to 4096, is 0");
  EXPECT_EQ(after_cluster("partitions = 4097\n"),
            "demo.toml:4: service.kv.partitions: must be from 1 to 4096, is 4097");
  EXPECT_EQ(after_cluster("partitions = \"8\"\n"),
            "demo.toml:4: service.kv.partitions: must be an integer, is a string");
  EXPECT_EQ(
      after_cluster("failover = \"active-passive\"\npartitions = 8\n"),
      "demo.toml:5: service.kv.partitions: virtual addresses follow a single leader, but each "
      "partition has its own leader; remove this key or use failover = \"active-active\"");
  auto unpartitioned = redis_schema;
  unpartitioned.unpartitionable["kv"] = "Sum";
  const auto config = understudy::parse_config(
      "[cluster]\nname = \"x\"\n[service.kv]\npartitions = 2\n", "demo.toml", unpartitioned);
  ASSERT_FALSE(config);
  EXPECT_EQ(config.error().text,
            "demo.toml:4: service.kv.partitions: must be 1: kv does not declare the keys of its "
            "request Sum; the program must call declare_keys<Sum>()");
}

TEST(ConfigError, ReportsTheFirstUnknownKeyOfATable) {
  EXPECT_EQ(parse_error_of("[cluster]\nzz = 1\naa = 2\n"),
            "demo.toml:2: cluster.zz: unknown key; known are name, profile, insecure, auto_init, "
            "users, anonymous, http_hosts or http_origins");
}

TEST(ConfigError, ReportsWrongTypes) {
  EXPECT_EQ(parse_error_of("[cluster]\nname = 7\n"),
            "demo.toml:2: cluster.name: must be a string, is an integer");
  EXPECT_EQ(parse_error_of("[cluster]\nname = \"x\"\ninsecure = \"yes\"\n"),
            "demo.toml:3: cluster.insecure: must be true or false, is a string");
  EXPECT_EQ(parse_error_of("cluster = 3\n"),
            "demo.toml:1: cluster: must be a table: [cluster], is an integer");
  EXPECT_EQ(after_cluster("[node]\nname = \"a\"\n"),
            "demo.toml:4: node: must be an array of tables: [[node]], is a table");
  EXPECT_EQ(after_cluster("[timing]\nheartbeat_ms = 1.5\n"),
            "demo.toml:5: timing.heartbeat_ms: must be an integer, is a floating-point number");
  EXPECT_EQ(parse_error_of("[cluster]\nname = \"x\"\n[service]\nkv = 1\n"),
            "demo.toml:4: service.kv: must be a table: [service.kv], is an integer");
}

TEST(ConfigError, ReportsMissingKeysAndTables) {
  EXPECT_EQ(parse_error_of(""),
            "demo.toml:1: cluster: missing; a configuration begins with [cluster]");
  EXPECT_EQ(parse_error_of("[cluster]\nprofile = \"lan\"\n"), "demo.toml:1: cluster.name: missing");
  EXPECT_EQ(parse_error_of("[cluster]\nname = \"x\"\n"),
            "demo.toml:1: service.kv: missing; add a table [service.kv]");
  EXPECT_EQ(after_cluster(""), "demo.toml:1: node: missing; add a table [[node]] for each node");
  EXPECT_EQ(after_cluster("node = []\n"),
            "demo.toml:4: service.kv.node: unknown key; known are "
            "failover, replication, acknowledge, in_sync_lag_ms, durability, "
            "sync_interval_ms, state, read_lease, clock_drift_ppm, partitions, witnesses, reads, "
            "conflicts, replicas, coordinator, idempotency_seconds or drop_unknown_fields");
  EXPECT_EQ(after_cluster("[[node]]\nname = \"a\"\ndata = \"d\"\n"),
            "demo.toml:4: node.address: missing");
  EXPECT_EQ(after_cluster("[[node]]\nname = \"a\"\naddress = \"127.0.0.1:7101\"\n"),
            "demo.toml:4: node.data: missing");
}

TEST(ConfigError, ReportsValuesOutOfRange) {
  EXPECT_EQ(after_cluster("[timing]\nheartbeat_ms = 0\n"),
            "demo.toml:5: timing.heartbeat_ms: must be from 1 to 3600000, is 0");
  EXPECT_EQ(after_cluster("[timing]\nheartbeat_timeout_ms = 2\n"),
            "demo.toml:5: timing.heartbeat_timeout_ms: must be from 4 to 3600000, is 2");
  EXPECT_EQ(after_cluster("[timing]\nphi_threshold = 0.5\n"),
            "demo.toml:5: timing.phi_threshold: must be from 1 to 100, is 0.5");
  EXPECT_EQ(after_cluster("[timing]\nheartbeat_ms = 300\n"),
            "demo.toml:4: timing.heartbeat_timeout_ms: must be at least twice heartbeat_ms "
            "(300), is 400");
  EXPECT_EQ(
      after_cluster("[timing]\nelection_timeout_min_ms = 30\n"),
      "demo.toml:5: timing.election_timeout_min_ms: must be at least twice leader_heartbeat_ms "
      "(20), is 30");
  EXPECT_EQ(
      after_cluster("[timing]\nstall_timeout_ms = 4000\n"),
      "demo.toml:5: timing.stall_timeout_ms: must be more than request_timeout_ms (5000), is 4000");
  EXPECT_EQ(after_cluster("[link]\nmax_inflight = 1000\n"),
            "demo.toml:5: link.max_inflight: must be from 1048576 to 1099511627776, is 1000");
  EXPECT_EQ(after_cluster("[log]\nsnapshot_transfers_max = 0\n"),
            "demo.toml:5: log.snapshot_transfers_max: must be from 1 to 64, is 0");
  EXPECT_EQ(after_cluster("[log]\nsnapshot_bytes = 1\n"),
            "demo.toml:5: log.snapshot_bytes: must be from 65536 to 1099511627776, is 1");
  EXPECT_EQ(
      parse_error_of("[cluster]\nname = \"x\"\nprofile = \"land\"\n"),
      "demo.toml:3: cluster.profile: \"land\" is not fast, local, lan or wan (did you mean lan?)");
}

TEST(ConfigError, RejectsNamesThatAreNotDnsLabels) {
  const std::string tail = " is not a valid name: use 1 to 63 characters from a-z, 0-9 and -";
  EXPECT_EQ(parse_error_of("[cluster]\nname = \"My Cluster\"\n"),
            "demo.toml:2: cluster.name: \"My Cluster\"" + tail);
  EXPECT_EQ(after_cluster("[[node]]\nname = \"\"\n"), "demo.toml:5: node.name: \"\"" + tail);
  auto longest = std::string(64, 'a');
  EXPECT_EQ(after_cluster("[[node]]\nname = \"" + longest + "\"\n"),
            "demo.toml:5: node.name: \"" + longest + "\"" + tail);
}

TEST(ConfigError, RejectsUnknownService) {
  EXPECT_EQ(parse_error_of("[cluster]\nname = \"x\"\n[service.counter]\n"),
            "demo.toml:3: service.counter: this program has no such service; it has kv");
}

TEST(ConfigError, ReservesTheNodeNameAny) {
  const auto error = after_cluster("[[node]]\nname = \"any\"\n");
  EXPECT_NE(error.find("\"any\" stands for any node"), std::string::npos) << error;
}

TEST(ConfigError, RejectsUnknownReplicationPattern) {
  EXPECT_EQ(after_cluster("replication = \"leader-folower\"\n"),
            "demo.toml:4: service.kv.replication: \"leader-folower\" is not leader-follower, "
            "leader-leader or leaderless (did you mean leader-follower?)");
}

TEST(ConfigError, RejectsKeysUnsupportedByLeaderLeader) {
  const auto error = [](const std::string& line) {
    return after_cluster("replication = \"leader-leader\"\n" + line);
  };
  EXPECT_EQ(error("reads = \"linearizable\"\n"),
            "demo.toml:5: service.kv.reads: replication = \"leader-leader\" supports only "
            "\"local\" reads, because another leader may have a newer write that is not replicated "
            "yet; use \"leader-follower\", or remove this key");
  EXPECT_EQ(error("reads = \"50ms\"\n"), error("reads = \"linearizable\"\n"));
  EXPECT_EQ(error("read_lease = true\n"),
            "demo.toml:5: service.kv.read_lease: needs replication = \"leader-follower\"; remove "
            "this key");
  EXPECT_EQ(error("state = \"rocksdb\"\n"),
            "demo.toml:5: service.kv.state: \"rocksdb\" is not available with replication = "
            "\"leader-leader\"; use \"memory\"");
  EXPECT_EQ(error("witnesses = [\"a\"]\n"),
            "demo.toml:5: service.kv.witnesses: replication = \"leader-leader\" has no elections; "
            "remove this key");
}

TEST(ConfigError, RejectsKeysThatConflictWithOrRequireLeaderless) {
  const auto error = [](const std::string& line) {
    return after_cluster("replication = \"leaderless\"\n" + line);
  };
  EXPECT_EQ(error("witnesses = [\"a\"]\n"),
            "demo.toml:5: service.kv.witnesses: replication = \"leaderless\" has no elections; "
            "remove this key");
  EXPECT_NE(error("reads = 'linearizable'\n").find("write \"quorum\""), std::string::npos);
  EXPECT_NE(
      after_cluster("acknowledge = 'async'\nreads = 'linearizable'\n").find("replaced leader"),
      std::string::npos);
  EXPECT_EQ(error("read_lease = true\n"),
            "demo.toml:5: service.kv.read_lease: needs replication = \"leader-follower\"; remove "
            "this key");
  EXPECT_EQ(after_cluster("replication = \"leader-leader\"\nreplicas = 3\n"),
            "demo.toml:5: service.kv.replicas: does not apply to replication = \"leader-leader\", "
            "where every node stores all partitions; remove this key");
  EXPECT_EQ(
      after_cluster("coordinator = \"client\"\n"),
      "demo.toml:4: service.kv.coordinator: needs replication = \"leaderless\"; remove this key");
}

TEST(ConfigError, RejectsInvalidConflictPolicy) {
  EXPECT_EQ(after_cluster("conflicts = \"siblings\"\n"),
            "demo.toml:4: service.kv.conflicts: conflicts arise only with replication = "
            "\"leader-leader\" or \"leaderless\"; remove this key");
  EXPECT_EQ(after_cluster("replication = \"leader-leader\"\nconflicts = \"oldest\"\n"),
            "demo.toml:5: service.kv.conflicts: \"oldest\" is not newest or siblings");
}

TEST(ConfigError, RejectsInvalidModesAndCombinations) {
  EXPECT_EQ(after_cluster("acknowledge = \"asinc\"\n"),
            "demo.toml:4: service.kv.acknowledge: \"asinc\" is not async, quorum or all (did you "
            "mean async?)");
  EXPECT_EQ(after_cluster("clock_drift_ppm = 30\n"),
            "demo.toml:4: service.kv.clock_drift_ppm: requires read_lease = true; set that or "
            "remove this key");
  EXPECT_EQ(after_cluster("read_lease = true\nclock_drift_ppm = 0\n").substr(0, 46),
            "demo.toml:5: service.kv.clock_drift_ppm: must ");
  EXPECT_EQ(
      after_cluster("in_sync_lag_ms = 30\n"),
      "demo.toml:4: service.kv.in_sync_lag_ms: must be at least twice leader_heartbeat_ms (20), "
      "is 30");
  EXPECT_EQ(after_cluster("durability = \"sync\"\n"),
            "demo.toml:4: service.kv.durability: \"sync\" is not fsync or interval (did you mean "
            "fsync?)");
  EXPECT_EQ(after_cluster("sync_interval_ms = 50\n"),
            "demo.toml:4: service.kv.sync_interval_ms: requires durability = \"interval\"; set "
            "that or remove this key");
  EXPECT_EQ(after_cluster("durability = \"interval\"\nsync_interval_ms = 0\n"),
            "demo.toml:5: service.kv.sync_interval_ms: must be from 1 to 60000, is 0");
  for (const std::string pattern : {"leader-leader", "leaderless"})
    EXPECT_EQ(after_cluster("replication = \"" + pattern + "\"\ndurability = \"interval\"\n"),
              "demo.toml:5: service.kv.durability: \"interval\" needs replication = "
              "\"leader-follower\"; write durability = \"fsync\", without sync_interval_ms");
  EXPECT_EQ(after_cluster("state = \"rocksdv\"\n"),
            "demo.toml:4: service.kv.state: \"rocksdv\" is not memory or rocksdb (did you mean "
            "rocksdb?)");
  EXPECT_EQ(after_cluster("[log]\nloss_journal_bytes = 1\n"),
            "demo.toml:5: log.loss_journal_bytes: must be from 65536 to 1099511627776, is 1");
}

TEST(ConfigError, RejectsDuplicateNodeName) {
  EXPECT_EQ(after_node("[[node]]\nname = \"a\"\naddress = \"127.0.0.1:7102\"\ndata = \"b\"\n"),
            "demo.toml:9: node.name: another node is called \"a\"");
}

TEST(ConfigError, RejectsDuplicateListenAddress) {
  EXPECT_EQ(after_node("[[node]]\nname = \"b\"\naddress = \"127.0.0.1:7102\"\n"
                       "redis = \"localhost:7101\"\ndata = \"b\"\n"),
            "demo.toml:11: node.redis: localhost:7101 is taken by node a's address");
  EXPECT_EQ(after_node("admin = \"127.0.0.1:7101\"\n"),
            "demo.toml:8: node.admin: 127.0.0.1:7101 is taken by node a's address");
}

TEST(ConfigError, RejectsSharedDataDirectory) {
  EXPECT_EQ(
      after_node("[[node]]\nname = \"b\"\naddress = \"127.0.0.1:7102\"\n"
                 "data = \"data/./a/\"\n"),
      "demo.toml:11: node.data: \"data/./a/\" is node a's directory; each node needs its own");
}

TEST(ConfigError, RequiresTlsOnAllNodesOrNone) {
  const std::string second = "[[node]]\nname = 'b'\naddress = '10.0.0.2:7102'\ndata = 'b'\n";
  EXPECT_EQ(
      after_node("tls = 'a'\n" + second),
      "demo.toml:9: node.tls: missing, but node a uses TLS; set tls in every [[node]] or in none");
  EXPECT_EQ(after_node("certificate_name = 'x'\n"),
            "demo.toml:8: node.certificate_name: requires tls; set that or remove this key");
  const std::string named = "tls = 'certs'\ncertificate_name = 'x'\n";
  EXPECT_EQ(
      after_node(named + second + named),
      "demo.toml:15: node.certificate_name: \"x\" identifies node a; each node needs its own name");
}

TEST(ConfigError, RejectsNonLoopbackAddressesUnlessInsecure) {
  EXPECT_EQ(
      after_cluster("[[node]]\nname = \"a\"\naddress = \"10.0.0.1:7101\"\ndata = \"a\"\n"),
      "demo.toml:6: node.address: 10.0.0.1:7101 is not a loopback address: set tls in each "
      "[[node]] (see docs/operate/security.md), or insecure = true in [cluster] on a network that "
      "you trust");
  EXPECT_EQ(
      after_node("redis = \"0.0.0.0:6379\"\n"),
      "demo.toml:8: node.redis: 0.0.0.0:6379 is not a loopback address: set tls in each [[node]] "
      "(see docs/operate/security.md), or insecure = true in [cluster] on a network that you "
      "trust");
}

TEST(ConfigError, RejectsWildcardOrMalformedNodeAddress) {
  EXPECT_EQ(after_cluster("[[node]]\nname = \"a\"\naddress = \"0.0.0.0:7101\"\ndata = \"a\"\n"),
            "demo.toml:6: node.address: peers cannot connect to 0.0.0.0; set the host at which "
            "the other nodes reach this node, and listen = \"0.0.0.0:7101\"");
  EXPECT_EQ(
      after_cluster("[[node]]\nname = \"a\"\naddress = \"7101\"\ndata = \"a\"\n"),
      "demo.toml:6: node.address: \"7101\" is not a valid host:port (the port is missing), such as "
      "\"127.0.0.1:7101\"");
}

TEST(ConfigError, ReportsLineOfTomlSyntaxError) {
  auto text = parse_error_of("[cluster]\nname = \n");
  EXPECT_EQ(text.rfind("demo.toml:2: not valid TOML: ", 0), 0u) << text;
  EXPECT_EQ(text.find('\n'), std::string::npos) << text;
}

TEST(ConfigError, ReportsUnreadableFile) {
  auto missing = understudy::load_config("no-such.toml", redis_schema);
  ASSERT_FALSE(missing);
  EXPECT_EQ(missing.error().text, "no-such.toml: cannot be read: No such file or directory");
  auto directory = understudy::load_config("/", redis_schema);
  ASSERT_FALSE(directory);
  EXPECT_EQ(directory.error().text, "/: cannot be read: it is a directory");
}

TEST(ConfigError, ReportsMissingClusterTableInEmptyFile) {
  auto path = std::filesystem::path{testing::TempDir()} / "empty-config-test.toml";
  std::ofstream{path};
  auto config = understudy::load_config(path.string(), redis_schema);
  std::filesystem::remove(path);
  ASSERT_FALSE(config);
  EXPECT_EQ(config.error().text,
            path.string() + ":1: cluster: missing; a configuration begins with [cluster]");
}

}  // namespace
