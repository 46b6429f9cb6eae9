// Tests the pure parts of a join: the controller's rules, the directory of peers, and the
// configuration that a node receives.
#include "actors/cluster/configured_view.hpp"
#include "actors/cluster/join_rules.hpp"
#include "actors/cluster/users_rules.hpp"
#include "messages/text.hpp"
#include "runtime/cluster/received_config.hpp"
#include "runtime/cluster/view_codec.hpp"
#include "runtime/net/links/peer_directory.hpp"
#include "runtime/net/tls/certificate_authority.hpp"
#include "runtime/users/user_table.hpp"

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
    reply = *outcome;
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

  std::string add_token(const std::string& secret, const std::string& replaces = "") {
    return run([&](message::ClusterCommand::Builder command) {
      auto token = command.initAddToken().initToken();
      token.setSecretHash(data_of(hash_secret(secret)));
      token.setExpiresAtMillis(context.time_ms + 1000);
      token.setReplaces(replaces);
    });
  }

  void install_authority() {
    std::string directory = testing::TempDir() + "authority-XXXXXX";
    ASSERT_NE(::mkdtemp(directory.data()), nullptr);
    ASSERT_TRUE(create_authority(directory, valid_for_days(1)));
    state.authority = *read_authority(directory);
    std::filesystem::remove_all(directory);
  }

  static std::string new_signing_request() {
    return *make_signing_request({"key", *generate_private_key()});
  }

  const peer& entry(const std::string& name) const { return *state.view.find(node_id_of(name)); }
};

TEST_F(JoinRules, AdmitAWitnessOnlyBesideEnoughReplicasThatStoreAllRecords) {
  const auto witness = [](const std::string& name, const std::string& host = {}) {
    return join_attempt{{.id = node_id_of(name), .name = name, .host = host, .is_witness = true}};
  };
  auto& group = state.view.placements["kv"] = {group_kind::raft, 2, "", {{}}};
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
  state.view.placements["cron"] = {group_kind::lease};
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

TEST_F(JoinRules, KeepTheUsersFileThatWasChangedLast) {
  const auto publish = [this](const std::string& text, std::int64_t age_ms) {
    const auto rejection = run([&](auto command) {
      write_users({text, context.time_ms - age_ms}, command.initUpdateUsers());
    });
    return rejection.empty() ? state.view.users.text : rejection;
  };
  constexpr std::int64_t day_ms = 86'400'000;
  EXPECT_EQ(publish("from a fast clock", -day_ms), "from a fast clock");
  EXPECT_EQ(publish("ann, bob", 5000), "ann, bob");
  EXPECT_EQ(publish("ann", 1000), "ann");
  EXPECT_EQ(publish("ann, bob", 5000), "ann") << "a late command must not undo a revocation";
  EXPECT_EQ(publish("from a fast clock", -day_ms), "ann");
  EXPECT_EQ(publish("", 0), "ann");
  EXPECT_THAT(publish(std::string(published_users_bytes_max + 1, 'x'), 0), HasSubstr("1 MiB"));
}

TEST_F(JoinRules, IssueACertificateThatNamesNoOtherNodeOrUser) {
  EXPECT_EQ(add_token("secret"), missing_authority_text);
  install_authority();
  ASSERT_EQ(add_token("secret"), "");
  const auto request = new_signing_request();
  ASSERT_EQ(join({.secret = "secret",
                  .signing_request = request,
                  .hosts = {"10.0.0.4", "A.node.demo", "root.user.demo", "*.example"}}),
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
  EXPECT_EQ(state.view.tokens.size(), 1u);
}

TEST_F(JoinRules, RevokeTheCertificateOfARemovedNode) {
  install_authority();
  state.view.removed_nodes = {"d"};
  EXPECT_THAT(join({}), HasSubstr("revoked its certificate"));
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
    view.settings = (*file).shared_settings;
  }
};

TEST_F(ReceivedConfig, HasTheSharedSettingsWithVariablesExpandedOnce) {
  EXPECT_THAT(view.settings, Not(HasSubstr("private")));
  auto config = received_config(view, own, schema);
  ASSERT_TRUE(config) << config.error().text;
  EXPECT_EQ(config->name, "demo");
  EXPECT_EQ(config->users, "${literal}");
  EXPECT_EQ(config->timing.phi_threshold, 7.5);
  EXPECT_EQ(config->services.at(0).partitions, 4u);
  EXPECT_EQ(config->nodes.at(0).name, "d");
  EXPECT_EQ(config->shared_settings, view.settings);
}

TEST_F(ReceivedConfig, RejectsAnotherProgram) {
  EXPECT_THAT(received_config(view, own, {{"shop"}, {}}).error().text,
              HasSubstr("this program has the service \"shop\", but the cluster does not"));
}

TEST_F(ReceivedConfig, SuitsTheProgramsFromBeforeAndAfterTheRemovalOfAService) {
  const auto next = view.settings;
  EXPECT_EQ(with_removed_services(next, next), next);
  view.settings = with_removed_services(next, "[service.kv]\n[service.old]\npartitions = 2\n");
  auto before = received_config(view, own, {{"kv", "old"}, {}});
  auto after = received_config(view, own, schema);
  ASSERT_TRUE(before && after);
  EXPECT_EQ(before->find_service("old")->partitions, 2u);
  EXPECT_EQ(after->services.size(), 1u);
  EXPECT_EQ(after->services.at(0).partitions, 4u);
  EXPECT_EQ(after->users, "${literal}");
}

TEST_F(ReceivedConfig, LetsANodeRestartWithAProgramThatHasDroppedASingleton) {
  view.placements["cron"] = {group_kind::lease};
  const auto config = received_config(view, own, schema);
  ASSERT_TRUE(config) << config.error().text;
  EXPECT_THAT(missing_groups_of(view, *config), ElementsAre("cron"));
}

TEST_F(ReceivedConfig, UsesThePublishedUsersUnlessTheNodeNamesAFile) {
  EXPECT_TRUE(received_config(view, own, schema)->uses_published_users);
  auto with_file = own;
  with_file.users = "users.toml";
  EXPECT_FALSE(received_config(view, with_file, schema)->uses_published_users);
}

}  // namespace
}  // namespace understudy::metadata
