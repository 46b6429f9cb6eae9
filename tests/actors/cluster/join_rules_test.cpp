// Tests the pure parts of a join: the controller's rules, the directory of peers, and the
// configuration that a node receives.
#include "actors/cluster/metadata/configured_view.hpp"
#include "actors/cluster/metadata/join_rules.hpp"
#include "actors/cluster/metadata/node_rules.hpp"
#include "actors/cluster/settings/received_config.hpp"
#include "actors/cluster/settings/settings_rules.hpp"
#include "messages/text.hpp"
#include "runtime/config_file/config_origin.hpp"
#include "runtime/config_file/shared_settings.hpp"
#include "runtime/core/config/toml_reader.hpp"
#include "runtime/core/users/user_table.hpp"
#include "runtime/live/net/links/peer_directory.hpp"
#include "runtime/live/net/tls/certificate_authority.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/settings/node_settings.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>

namespace understudy::metadata {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

peer node_at(const std::string& name, const std::string& address) {
  return {node_id_of(name), name, address};
}

cluster_view committed_view_of(std::vector<peer> nodes, std::uint64_t number = 0) {
  return {.version = first_view_version(1) + number, .nodes = std::move(nodes)};
}

struct join_attempt {
  peer node = node_at("d", "10.0.0.4:1");
  std::uint64_t id = 1;
  bool replaces = false;
  std::string secret = {};
  std::string signing_request = {};
  std::vector<std::string> hosts = {};
};

struct JoinRules : testing::Test {
  cluster_metadata state{
      committed_view_of({node_at("a", "10.0.0.1:1"), node_at("e", "10.0.0.5:1")})};
  command_context context{"demo", {}, 1'700'000'000'000, node_id_of("a")};
  std::string reply;
  std::string creator;

  /// Applies a command like the controller. Returns the rejection, or an empty string.
  template <class Fill>
  std::string run(Fill fill) {
    capnp::MallocMessageBuilder builder;
    auto command = builder.initRoot<message::ClusterCommand>();
    fill(command);
    auto next = state;
    const auto outcome = apply_command(next, command.asReader(), context);
    if (!outcome) return outcome.error().text;
    state = next;
    reply = (*outcome).text;
    return {};
  }

  std::string join(const join_attempt& attempt) {
    return run([&](message::ClusterCommand::Builder command) {
      auto to = command.initJoin();
      write_node(attempt.node, 1, to.initNode());
      to.setAttemptId(attempt.id);
      to.setReplaces(attempt.replaces);
      to.setTokenSecret(data_of(attempt.secret));
      to.setSigningRequest(attempt.signing_request);
      auto hosts = to.initHosts(static_cast<unsigned>(attempt.hosts.size()));
      for (unsigned i = 0; i < hosts.size(); ++i) hosts.set(i, attempt.hosts[i]);
    });
  }

  std::string add_token(const std::string& secret, const std::string& replaces = "",
                        std::uint32_t uses = 1) {
    return run([&](message::ClusterCommand::Builder command) {
      auto token = command.initAddToken().initToken();
      token.setSecretHash(data_of(hash_secret(secret)));
      token.setExpiresAtMillis(context.time_ms + 1000);
      token.setReplaces(replaces);
      token.setUses(uses);
      token.setCreator(creator);
    });
  }

  void install_authority() {
    std::string directory = testing::TempDir() + "authority-XXXXXX";
    ASSERT_NE(::mkdtemp(directory.data()), nullptr);
    ASSERT_TRUE(create_authority(directory, valid_for_days(1)));
    state.authority = *create_cluster_authority(directory, valid_for_days(1));
    std::filesystem::remove_all(directory);
  }

  static std::string new_signing_request() {
    return *make_signing_request({"key", *generate_private_key()});
  }

  const peer& entry(const std::string& name) const { return *state.view.find(node_id_of(name)); }
};

TEST_F(JoinRules, RevokeCertificatesBeforeAnyNodeHasAnnouncedAKey) {
  EXPECT_EQ(run([](auto command) { command.setRevokeNode("e"); }), "");
  EXPECT_THAT(state.view.revoked_names, ElementsAre(testing::Pair("e.node.demo", context.time_ms)));
}

TEST_F(JoinRules, AdmitAWitnessOnlyBesideEnoughReplicasThatStoreAllRecords) {
  const auto witness = [](const std::string& name, const std::string& host = {}) {
    return join_attempt{{.id = node_id_of(name), .name = name, .host = host, .is_witness = true}};
  };
  auto& group = state.view.placements["kv"] = {move_protocol::consensus, 2, "", {{}}};
  EXPECT_THAT(join(witness("w")), HasSubstr("without the key `replicas`"));
  group.replication_factor = 0;
  EXPECT_THAT(join(witness("w", "a")), HasSubstr("omit --host"));
  for (const auto* name : {"w", "x"}) EXPECT_EQ(join(witness(name)), "");
  EXPECT_THAT(join(witness("y")), HasSubstr("most nodes would be witnesses"));
  context.absent[node_id_of("w")] = 1000;
  EXPECT_THAT(join({.node = node_at("w", ""), .id = 2, .replaces = true}),
              HasSubstr("node w is a witness; pass --witness"));
}

TEST_F(JoinRules, AnswerARepeatedJoinAsDone) {
  ASSERT_EQ(join({}), "");
  EXPECT_EQ(state.view.nodes.at(1).name, "d");
  const auto joined = state;
  EXPECT_EQ(join({}), "");
  EXPECT_EQ(state, joined);
  EXPECT_THAT(join({.id = 2}), HasSubstr("belongs to a running node"));
}

TEST_F(JoinRules, GiveATakenNameOnlyToTheReplacementOfASilentNode) {
  state.view.nodes[1].membership = node_membership::draining;
  const auto successor = node_at("e", "10.0.0.9:1");
  EXPECT_THAT(join({.node = successor, .replaces = true}), HasSubstr("belongs to a running node"));
  context.absent[successor.id] = 1;
  EXPECT_THAT(join({.node = successor}), HasSubstr("join with --replace"));
  ASSERT_EQ(join({.node = successor, .replaces = true}), "");
  EXPECT_EQ(entry("e").address, "10.0.0.9:1");
  EXPECT_EQ(entry("e").membership, node_membership::draining);
}

TEST_F(JoinRules, RejectUnusableNamesAndAddresses) {
  EXPECT_THAT(join({node_at("D", "10.0.0.4:1")}), HasSubstr("invalid"));
  EXPECT_THAT(join({node_at("d", "127.0.0.1:1")}), HasSubstr("cannot reach the loopback address"));
  EXPECT_THAT(join({node_at("d", "10.0.0.5:1")}), HasSubstr("belongs to node e"));
  context.absent[node_id_of("e")] = 1;
  EXPECT_EQ(join({node_at("d", "10.0.0.5:1")}), "") << "the address of a dead node may be reused";
  for (int i = 0; state.view.nodes.size() < cluster_nodes_max; ++i)
    ASSERT_EQ(join({node_at("n" + std::to_string(i), "")}), "");
  EXPECT_THAT(join({node_at("z", "")}), HasSubstr("maximum of 256"));
}

TEST_F(JoinRules, LetANodeChangeOnlyItsOwnDescription) {
  state.view.nodes[0].key_hash = "pinned";
  state.view.nodes[0].membership = node_membership::leaving;
  const auto update = [&](const peer& node) {
    return run([&](auto command) { write_node(node, 5, command.initUpdateNode()); });
  };
  EXPECT_THAT(update(node_at("e", "10.0.0.9:1")), HasSubstr("only node e"));
  ASSERT_EQ(update(node_at("a", "10.0.0.5:1")), "");
  EXPECT_EQ(entry("a").address, "10.0.0.5:1");
  EXPECT_EQ(entry("a").key_hash, "pinned");
  EXPECT_EQ(entry("a").membership, node_membership::leaving);
  EXPECT_EQ(state.view.priorities.at(node_id_of("a")), 5u);
}

TEST_F(JoinRules, KeepAGroupDroppedWhenANodeJoinsOrChangesItsEntry) {
  state.view.placements["cron"] = {move_protocol::lease};
  for (const auto* name : {"a", "e"}) {
    EXPECT_FALSE(state.view.is_dropped("cron"));
    context.sender = node_id_of(name);
    ASSERT_EQ(run([](auto command) {
                write_names({"x", "cron"}, command.initUpdateMissingGroups(2));
              }),
              "");
    EXPECT_THAT(entry(name).missing_groups, ElementsAre("cron"));
  }
  ASSERT_EQ(run([](auto command) {
              write_node(node_at("e", "10.0.0.9:1"), 1, command.initUpdateNode());
            }),
            "");
  ASSERT_EQ(join({}), "");
  EXPECT_TRUE(state.view.is_dropped("cron"));
}

struct SettingsRules : JoinRules {
  const std::string base = "[cluster]\nname = 'demo'\n[service.kv]\n";

  void SetUp() override { state.view.settings = {base}; }

  static std::string users_text(const std::vector<std::string>& operators) {
    std::string text = "#\n";
    for (const auto& each : operators) text += "[user." + each + "]\nrole = 'operate'\n";
    return text;
  }
  std::string update(const versioned_text& settings, const versioned_text& users = {}) {
    ++state.view.version;
    return run([&](message::ClusterCommand::Builder command) {
      auto shared = command.initUpdateShared();
      write_text(settings, shared.initSettings());
      write_text(users, shared.initUsers());
    });
  }
};

TEST_F(SettingsRules, AllowTheRoleMonitorOnlyWhileNoNodeIsKnownToBeOld) {
  const versioned_text users{users_text({"ann"}) + "[user.prom]\nrole = 'monitor'\n", 0};
  const auto last = state.view.nodes.back().id;
  cluster_room room;
  room.nodes.emplace();
  const auto is_allowed = [&] {
    record_upgrades(state.view, room);
    return static_cast<bool>(check_shared(state.view, {}, users));
  };
  for (const auto& each : state.view.nodes) (*room.nodes)[each.id].is_upgraded = each.id != last;
  EXPECT_FALSE(is_allowed());
  EXPECT_THAT(update({}, users), HasSubstr("needs release 0.2.0 on all nodes"));
  state.view.users = {};
  room.nodes->erase(last);
  EXPECT_FALSE(is_allowed()) << "the old node has stopped";
  (*room.nodes)[last].is_upgraded = true;
  EXPECT_TRUE(is_allowed());
  room.nodes->erase(last);
  EXPECT_TRUE(is_allowed()) << "the upgraded node has stopped";
  (*room.nodes)[last].is_upgraded = false;
  EXPECT_FALSE(is_allowed()) << "the node was rolled back";
}

TEST_F(SettingsRules, IgnoreARepeatedChange) {
  const versioned_text add_bob{users_text({"ann", "bob"}), 0};
  ASSERT_EQ(update({}, add_bob), "");
  EXPECT_EQ(update({}, add_bob), "") << "the sender has missed the reply";
  ASSERT_EQ(update({}, {users_text({"ann"}), state.view.users.version}), "");
  EXPECT_EQ(update({}, add_bob), concurrent_change_text);
  EXPECT_THAT(state.view.users.text, Not(HasSubstr("bob")));
}

TEST_F(SettingsRules, RefuseToDropTheProfileOfSeveralMachines) {
  state.view.nodes.front().address = "10.0.0.1:7000";
  state.view.settings = {"[cluster]\nname = 'demo'\nprofile = 'lan'\n[service.kv]\n"};
  EXPECT_THAT(update({base}), HasSubstr("cluster.profile is missing"));
}

// A node that adds a service sends the stored text along, also if it runs release 0.1.0.
TEST_F(SettingsRules, AcceptARetiredKeyFromANodeButNotFromAnOperator) {
  const auto stored = base + "idempotency_memory = 1\n";
  state.view.settings = {stored};
  EXPECT_FALSE(check_shared(state.view, {stored + "[service.added]"}, {}));
  EXPECT_EQ(update({stored + "[service.added]"}), "");
}

TEST_F(SettingsRules, RefuseInvalidAndHarmfulChanges) {
  EXPECT_THAT(update({base + "partitions = 2"}), HasSubstr("cannot change"));
  EXPECT_THAT(update({base + "replication = 'leaderless'"}), HasSubstr("cannot change"));
  EXPECT_THAT(update({"[cluster]\nname = 'other'"}), HasSubstr("name is demo"));
  EXPECT_THAT(update({base + "[moves]\nbytes_per_second = 0"}), HasSubstr("bytes_per_second"));
  EXPECT_THAT(update({"[cluster]\nname = 'demo'\nanonymous = 'read'"}),
              HasSubstr("no client could operate"));
  EXPECT_THAT(update({}, {std::string((1u << 20) + 1, '#')}), HasSubstr("1 MiB"));
  EXPECT_THAT(update({}, {"[user.ann]"}), HasSubstr("role"));
  EXPECT_EQ(update({base + "partitions = 1\n[moves]\nrebuild_after_seconds = 7"}), "");
  EXPECT_EQ(state.view.rebuild_after_ms, 7000u);
}

TEST_F(SettingsRules, RevokeTheTokensOfARemovedOperatorForGood) {
  install_authority();
  ASSERT_EQ(update({}, {users_text({"ann", creator = "bob"})}), "");
  ASSERT_EQ(add_token("secret"), "");
  ASSERT_EQ(update({}, {users_text({"ann"}), state.view.users.version}), "");
  EXPECT_THAT(add_token("late"), HasSubstr("bob no longer has the role"));
  ASSERT_EQ(add_token("secret"), "") << "a repeated command";
  EXPECT_THAT(join({.secret = "secret", .signing_request = new_signing_request()}),
              HasSubstr("was revoked"));
}

TEST_F(JoinRules, IssueACertificateOnlyForTheCheckedHosts) {
  EXPECT_THAT(add_token("secret"), HasSubstr("cannot issue certificates yet"));
  install_authority();
  ASSERT_EQ(add_token("secret"), "");
  const auto request = new_signing_request();
  ASSERT_EQ(join({.secret = "secret",
                  .signing_request = request,
                  .hosts = {"10.0.0.4", "A.node.demo", "root.user.demo", "*.example",
                            "login.example.com", "10.9.9.9"}}),
            "");
  EXPECT_THAT(reply, Not(HasSubstr("PRIVATE")));
  EXPECT_THAT(alternative_names(parse_certificates({"reply", reply})->front().get()),
              ElementsAre("d.node.demo", pinned_key_marker, "10.0.0.4"));
  EXPECT_EQ(entry("d").key_hash, *requested_key_hash(request));
  EXPECT_EQ(join({.secret = "secret", .signing_request = request}), "");
  EXPECT_NE(join({.secret = "secret", .signing_request = new_signing_request()}), "");
}

TEST_F(JoinRules, RequireAValidTokenOfTheRightKind) {
  install_authority();
  ASSERT_EQ(add_token("any"), "");
  ASSERT_EQ(add_token("for e", "e"), "");
  EXPECT_THAT(add_token("for x", "x"), HasSubstr("no node x"));
  context.absent[node_id_of("e")] = 1;
  const auto request = new_signing_request();
  const auto join_as = [&](const std::string& name, const std::string& secret) {
    return join({node_at(name, "10.0.0.9:1"), 1, true, secret, request});
  };
  EXPECT_THAT(join_as("d", "wrong"), HasSubstr("does not know"));
  EXPECT_THAT(join_as("d", "for e"), HasSubstr("only for replacing node e"));
  EXPECT_THAT(join_as("e", "any"), HasSubstr("nodes token --replace e"));
  EXPECT_EQ(join_as("e", "for e"), "");
  EXPECT_THAT(join({.node = node_at("e", ""), .replaces = true}), HasSubstr("joined with a token"));
  context.time_ms += 1000;
  EXPECT_THAT(join_as("d", "any"), HasSubstr("has expired"));
}

TEST_F(JoinRules, BoundTheTokensAndDropExpiredTokensFirst) {
  install_authority();
  for (int i = 0; i < 64; ++i) ASSERT_EQ(add_token(std::to_string(i)), "");
  EXPECT_THAT(add_token("more"), HasSubstr("64 valid join tokens"));
  context.time_ms += 1000;
  EXPECT_EQ(add_token("more"), "");
  EXPECT_EQ(state.view.tokens.size(), 64u);
}

TEST_F(JoinRules, RefuseTheKeysOfARemovedNode) {
  const auto with_key = [](const std::string& key) {
    auto node = node_at("d", "10.0.0.4:1");
    node.file_keys = {key};
    return node;
  };
  ASSERT_EQ(join({with_key("first")}), "");
  context.sender = node_id_of("d");
  for (const auto* key : {"shared", "renewed"})
    ASSERT_EQ(run([&](auto command) { write_node(with_key(key), 1, command.initUpdateNode()); }),
              "");
  state.view.nodes[0].file_keys = {"shared"};
  state.view.nodes[1].membership = node_membership::leaving;
  remove_departed_nodes(state.view, {});
  for (const auto* key : {"first", "renewed"})
    EXPECT_THAT(join({with_key(key)}), HasSubstr("was revoked"));
  EXPECT_TRUE(state.view.accepts_key("shared", false));
  EXPECT_EQ(join({with_key("new")}), "");
}

TEST_F(JoinRules, RevokeASilentNodeBeforeItsReplicasHaveMoved) {
  state.view.nodes[1].key_hash = "pinned";
  context.absent[node_id_of("e")] = 1;
  ASSERT_EQ(run([](auto command) { command.setRemove("e"); }), "");
  EXPECT_FALSE(state.view.accepts_key("pinned", true));
}

TEST_F(SettingsRules, DoNotOpenTheClusterByAnOmission) {
  state.view.settings = {"[cluster]\nname = 'demo'\nusers = 'u'\n"};
  EXPECT_THAT(update({base}), HasSubstr("everybody could operate"));
}

TEST_F(JoinRules, SpendATokenButAnswerARepeatedJoin) {
  install_authority();
  ASSERT_EQ(add_token("for e", "e"), "");
  ASSERT_EQ(add_token("two", "", 2), "");
  context.absent[node_id_of("e")] = 1;
  const join_attempt first{node_at("e", "10.0.0.9:1"), 1, true, "for e", new_signing_request()};
  for (int i = 0; i < 2; ++i) EXPECT_EQ(join(first), "");
  EXPECT_THAT(join({first.node, 2, true, "for e", new_signing_request()}), HasSubstr("used up"));

  // The removed node still has the token, which had one more use.
  const auto request = new_signing_request();
  ASSERT_EQ(join({.secret = "two", .signing_request = request}), "");
  EXPECT_THAT(join({node_at("x", ""), 1, false, "two", request}),
              HasSubstr("belongs to another node"));
  state.view.nodes[1].membership = node_membership::leaving;
  remove_departed_nodes(state.view, {});
  EXPECT_THAT(join({.secret = "two", .signing_request = new_signing_request()}),
              HasSubstr("was revoked"));
}

TEST_F(JoinRules, RenewOnlyTheSendersPinnedKey) {
  install_authority();
  const auto request = new_signing_request();
  state.view.nodes[0].key_hash = *requested_key_hash(request);
  const auto renew = [&](const std::string& name, const std::string& signing_request) {
    return run([&](message::ClusterCommand::Builder command) {
      command.initRenewCertificate().setNode(name);
      command.getRenewCertificate().setSigningRequest(signing_request);
    });
  };
  EXPECT_NE(renew("e", request), "");
  EXPECT_NE(renew("a", new_signing_request()), "");
  EXPECT_NE(renew("a", "garbage"), "");
  EXPECT_EQ(renew("a", request), "");
}

struct PeerDirectory : testing::Test {
  const node_id b = node_id_of("b");
  peer_directory directory{file_listing_b(), node_id_of("a")};

  static cluster_config file_listing_b() {
    cluster_config config;
    auto& node = config.nodes.emplace_back();
    node.name = "b";
    node.address = {"file", 1};
    return config;
  }

  void follow(cluster_view view) {
    directory.follow(std::make_shared<const cluster_view>(std::move(view)));
  }

  /// Returns the hosts of the next `count` failed attempts to reach b.
  std::vector<std::string> attempts(std::size_t count) {
    std::vector<std::string> hosts;
    for (; hosts.size() < count; directory.try_next_address(b))
      hosts.push_back(directory.dial_address(b).host);
    return hosts;
  }
};

TEST_F(PeerDirectory, TriesEveryDistinctAddressAndTheNewestFirst) {
  follow(committed_view_of({node_at("b", "view:1")}));
  directory.add_member("b", "view:1");
  EXPECT_THAT(attempts(3), ElementsAre("file", "view", "file"));
  directory.learn(b, "hello:1");
  EXPECT_THAT(attempts(2), ElementsAre("hello", "file"));
  directory.learn(b, "hello:1");  // Behind NAT, a peer repeats an address that does not work.
  EXPECT_THAT(attempts(3), ElementsAre("view", "hello", "file"));
}

TEST_F(PeerDirectory, KeepsAGuestUntilTheAnnouncedViewArrives) {
  directory.add_guest("b", "hello:1", first_view_version(1) + 2);
  follow(committed_view_of({}, 1));
  EXPECT_NE(directory.find(b), nullptr);
  follow(committed_view_of({}, 2));
  EXPECT_EQ(directory.find(b), nullptr);
}

TEST_F(PeerDirectory, DropsARemovedNodeThatARaftLogStillNames) {
  directory.add_member("b", "log:1");
  auto view = committed_view_of({});
  view.removed_nodes = {"b"};
  follow(view);
  directory.add_member("b", "log:1");
  EXPECT_EQ(directory.find(b), nullptr);
}

struct ReceivedConfig : testing::Test {
  const config_schema schema{{"kv"}, {}};
  const own_settings own{"d", {{"address", "127.0.0.1:4"}, {"data", "d"}}};
  cluster_view view = committed_view_of({node_at("a", "127.0.0.1:1")});

  void SetUp() override {
    const auto file = parse_config(R"(
      [cluster]
      name = "${UNDERSTUDY_TEST_UNSET:-demo}"
      users = "$${literal}"
      [timing]
      phi_threshold = 7.5
      [service.kv]
      partitions = 4
      [[node]]
      name = "a"
      address = "127.0.0.1:1"
      data = "private")",
                                   "test.toml", schema);
    ASSERT_TRUE(file) << file.error().text;
    view.settings.text = (*file).file_settings();
  }

  result<cluster_config> receive(const own_settings& node, const config_schema& program) const {
    return received_config(upgrade_stored(view.settings.text), view, node, program);
  }
};

TEST_F(ReceivedConfig, HasTheSharedSettingsWithVariablesExpandedOnce) {
  EXPECT_THAT(view.settings.text, Not(HasSubstr("private")));
  auto config = receive(own, schema);
  ASSERT_TRUE(config) << config.error().text;
  EXPECT_EQ(config->name, "demo");
  EXPECT_EQ(config->users, "${literal}");
  EXPECT_EQ(config->timing.phi_threshold, 7.5);
  EXPECT_EQ(config->services.at(0).partitions, 4u);
  EXPECT_EQ(config->nodes.at(0).name, "d");
  EXPECT_EQ(origin_of(*config).settings.text(), view.settings.text);
}

TEST_F(ReceivedConfig, RejectsAnotherProgram) {
  EXPECT_THAT(receive(own, {{"shop"}, {}}).error().text,
              HasSubstr("this program has the service \"shop\", but the cluster does not"));
}

TEST_F(ReceivedConfig, SuitsTheProgramsFromBeforeAndAfterTheRemovalOfAService) {
  const auto next = parse_settings(view.settings.text);
  EXPECT_EQ(with_removed_services(next, next), next);
  view.settings.text =
      with_removed_services(next, parse_settings("[service.kv]\n[service.old]\npartitions = 2\n"))
          .text();
  auto before = receive(own, {{"kv", "old"}, {}});
  auto after = receive(own, schema);
  ASSERT_TRUE(before && after);
  EXPECT_EQ(before->find_service("old")->partitions, 2u);
  EXPECT_EQ(after->services.size(), 1u);
  EXPECT_EQ(after->services.at(0).partitions, 4u);
  EXPECT_EQ(after->users, "${literal}");
}

TEST_F(ReceivedConfig, LetsANodeRestartWithAProgramThatHasDroppedASingleton) {
  view.placements["cron"] = {move_protocol::lease};
  const auto config = receive(own, schema);
  ASSERT_TRUE(config) << config.error().text;
  EXPECT_THAT(missing_groups_of(view, *config), ElementsAre("cron"));
}

TEST_F(ReceivedConfig, TakesOnlyAnUnknownServiceFromTheNodesFile) {
  auto with_file = own;
  with_file.file.settings =
      parse_settings("[service.kv]\npartitions = 9\n[service.shop]\npartitions = 2\n");
  auto config = receive(with_file, {{"kv", "shop"}, {}});
  ASSERT_TRUE(config) << config.error().text;
  EXPECT_EQ(config->find_service("kv")->partitions, 4u);
  EXPECT_EQ(config->find_service("shop")->partitions, 2u);
}

TEST_F(ReceivedConfig, HasTheSameDefaultsAtAnyAddress) {
  view.settings.text = "[cluster]\nname = 'demo'\ninsecure = true\n[service.kv]\n";
  for (const auto* address : {"127.0.0.1:4", "10.0.0.4:4"}) {
    auto config = receive({"d", {{"address", address}, {"data", "d"}}}, schema);
    ASSERT_TRUE(config) << config.error().text;
    EXPECT_EQ(config->profile, "local");
    EXPECT_FALSE(config->auto_init);
  }
}

TEST_F(ReceivedConfig, FollowsRatesAtOnceAndNamesTheOtherKeys) {
  const auto users = std::make_shared<user_directory>(nullptr, nullptr, nullptr);
  const start_plan plan{.source = settings_source::stored, .has_stored_view = true};
  node_settings settings{*receive(own, schema), plan, {}, users, nullptr};
  const auto snapshot_rate = settings.snapshot_rate();
  EXPECT_TRUE(users->current()->is_pending());
  view.settings.text +=
      "[log]\nsnapshot_bytes_per_second = 70000\nretain_bytes = 0\n[moves]\nbytes_per_second = "
      "80000\n[service.foreign]\n";
  settings.follow(view);
  EXPECT_FALSE(users->current()->is_pending());
  EXPECT_EQ(snapshot_rate.get(), 70'000u);
  EXPECT_EQ(settings.move_rate().get(), 80'000u);
  EXPECT_THAT(settings.current()->restart_keys, ElementsAre("log.retain_bytes"));
  EXPECT_FALSE(settings.current()->needs_new_start);
  settings.follow({.version = view.version - 1, .users = {"[user.removed]\nrole = 'read'"}});
  EXPECT_TRUE(users->current()->users().empty()) << "a late view from a peer that is behind";
}

}  // namespace
}  // namespace understudy::metadata
