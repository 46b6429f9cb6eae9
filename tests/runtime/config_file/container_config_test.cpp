// Unit tests for the settings that containers need: environment variables, `listen`, wildcard hosts
// and `http_hosts`.
#include "runtime/config_file/command_line.hpp"
#include "runtime/config_file/former_paths.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/config/program_state.hpp"
#include "runtime/core/config/toml_file.hpp"
#include "runtime/core/config/variables.hpp"
#include "tests/support/temporary_directory.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <kj/common.h>

#include <fstream>

namespace understudy {
namespace {

using testing::HasSubstr;

std::string expanded(std::string_view text) {
  const auto value = expand_variables(text);
  return value ? *value : value.error().text;
}

std::string pod_table(const std::string& name, const std::string& keys) {
  return "[[node]]\nname = \"" + name + "\"\naddress = \"" + name + ".kv:7101\"\n" + keys;
}

struct ContainerConfig : testing::Test {
  ContainerConfig() {
    ::setenv("US_HOST", "10.0.0.7", 1);
    ::setenv("US_EMPTY", "", 1);
  }
  /// Loads a file in which `text` starts in line 4, within [cluster].
  result<cluster_config> load(const std::string& text, const local_nodes& local = {}) const {
    std::ofstream{directory / "kv.toml"} << "[service.kv]\n[cluster]\nname = \"x\"\n" << text;
    return load_config(toml_document{directory / "kv.toml"}, {{"kv"}, {"redis"}}, local);
  }
  std::string problem(const std::string& text, const local_nodes& local = {}) const {
    auto config = load(text, local);
    return config ? "accepted" : config.error().text.substr(directory.path().size() + 1);
  }

  const test::temporary_directory directory;
  const std::string insecure = "insecure = true\n";
};

TEST_F(ContainerConfig, ReplacesVariablesWithDefaultsAndEscapes) {
  EXPECT_EQ(expanded("${US_HOST}:1/${US_HOST:-x}"), "10.0.0.7:1/10.0.0.7");
  EXPECT_EQ(expanded("${US_UNSET:-a:-b}|${US_EMPTY:-c}|${US_UNSET:-}"), "a:-b|c|");
  EXPECT_EQ(expanded("$${US_HOST} $US_HOST $$ } $"), "${US_HOST} $US_HOST $$ } $");
  EXPECT_THAT(expanded("${US_EMPTY}/data"), HasSubstr("US_EMPTY is empty"));
  for (const auto* text :
       {"${", "${}", "${US_HOST", "${1}", "${a b}", "${A:b}", "${A:-${US_HOST}}"})
    EXPECT_THAT(expanded(text), HasSubstr("is written as ${NAME}")) << text;
}

TEST_F(ContainerConfig, ValueOfAVariableIsOnlyText) {
  const std::string hostile = "x\\c\", priority = 0 # ${US_HOST}";
  ::setenv("US_VALUE", hostile.c_str(), 1);
  const auto text = insecure + "# ${US_UNSET}\n" + pod_table("a", "data = \"${US_VALUE}\"\n");
  auto config = load(text);
  ASSERT_TRUE(config) << config.error().text;
  EXPECT_EQ(config->nodes[0].data, directory / hostile);
  ::setenv("US_VALUE", "x\"\npriority = 0", 1);
  EXPECT_THAT(problem(text), HasSubstr("US_VALUE contains a control character"));
}

const std::string relative_paths =
    "users = 'users'\n" + pod_table("a", "data = 'data'\ntls = 'tls'\naudit_file = 'audit_file'\n");

TEST_F(ContainerConfig, RelativePathsStartAtTheFile) {
  auto config = load(relative_paths);
  ASSERT_TRUE(config) << config.error().text;
  EXPECT_EQ(config->users, directory / "users");
  EXPECT_EQ(config->nodes[0].data, directory / "data");
  EXPECT_EQ(config->nodes[0].tls, directory / "tls");
  EXPECT_EQ(config->nodes[0].audit_file, directory / "audit_file");
  EXPECT_EQ(load(insecure + pod_table("a", "data = '/srv/a'"))->nodes[0].data, "/srv/a");
}

TEST_F(ContainerConfig, LinkToTheFileMeansTheSamePaths) {
  namespace fs = std::filesystem;
  ASSERT_TRUE(load(relative_paths));
  const auto root = fs::canonical(directory.path());
  const auto data_through = [](const fs::path& link) {
    return load_config(link, {{"kv"}, {"redis"}})->nodes[0].data;
  };
  fs::create_directories(root / "etc/data");
  fs::create_symlink("../kv.toml", root / "etc/kv.toml");
  EXPECT_EQ(data_through(root / "etc/kv.toml"), root / "data");
  EXPECT_TRUE(check_former_paths(toml_document{root / "kv.toml"}, {"a"}));
  EXPECT_FALSE(check_former_paths(toml_document{root / "etc/kv.toml"}, {"a"}))
      << "the link may have changed";
  std::ofstream{root / "etc/data/MANIFEST"}.flush();
  EXPECT_FALSE(check_former_paths(toml_document{root / "etc/kv.toml"}, {"a"}));

  // A ConfigMap has this layout.
  fs::create_directories(root / "pod/..2027_01_09");
  fs::copy(root / "kv.toml", root / "pod/..2027_01_09");
  fs::create_symlink("..2027_01_09", root / "pod/..data");
  fs::create_symlink("..data/kv.toml", root / "pod/kv.toml");
  EXPECT_EQ(data_through(root / "pod/kv.toml"), root / "pod/data");
  EXPECT_TRUE(check_former_paths(toml_document{root / "pod/kv.toml"}, {"a"}));
}

TEST_F(ContainerConfig, DataThatMayBeAMissingVolumeCreatesNoClusterByDefault) {
  const auto creates_cluster = [this](const std::string& data, const std::string& keys = "") {
    const auto node = "[[node]]\nname = 'a'\naddress = '127.0.0.1:1'\ndata = '" + data + "'";
    return load(keys + node)->auto_init;
  };
  EXPECT_TRUE(creates_cluster("data/a"));
  EXPECT_TRUE(creates_cluster(directory / "a"));
  EXPECT_FALSE(creates_cluster("/mnt/volume/a"));
  EXPECT_TRUE(creates_cluster("/mnt/volume/a", "auto_init = true\n"));
  std::filesystem::create_directory_symlink("..", directory / "volume");
  EXPECT_FALSE(creates_cluster("volume/a"));
}

TEST_F(ContainerConfig, PathForAShellIsRefusedUnlessItExists) {
  for (const std::string part : {"~", "~ann", "$HOME", "$(pwd)", "`pwd`", "disk*"}) {
    const auto text = insecure + pod_table("a", "data = '" + part + "/a'");
    EXPECT_THAT(problem(text), HasSubstr("node.data: only a shell would expand \"" + part + "\""));
    std::filesystem::create_directory(directory / part);
    EXPECT_EQ(problem(text), "accepted");
  }
}

TEST_F(ContainerConfig, FilesThatExistOnlyInTheWorkingDirectoryAreNotLeftBehind) {
  ASSERT_TRUE(load(relative_paths));
  program_state process;
  process.directory = directory / "work";
  program_state::current = &process;
  const auto reset = kj::defer([] { program_state::current = nullptr; });
  const auto create = [](const std::filesystem::path& file) {
    std::filesystem::create_directories(file.parent_path());
    std::ofstream{file}.flush();
  };

  const auto file = directory / "kv.toml";
  std::filesystem::create_directory(directory / "data");
  for (const std::string key : {"data", "tls", "audit_file", "users"}) {
    const auto content = key == "data" ? "data/MANIFEST" : key;
    create(process.directory / content);
    const auto refused = check_former_paths(toml_document{file}, {"a"});
    ASSERT_FALSE(refused) << key;
    EXPECT_THAT(refused.error().text, HasSubstr("write " + key + " = \"/"));
    if (key != "users") {
      EXPECT_TRUE(check_former_paths(toml_document{file}, {"b"}));
      EXPECT_TRUE(check_former_paths(toml_document{file}, {"a"}, {{key, "from the command line"}}));
    }
    create(directory / content);
    EXPECT_TRUE(check_former_paths(toml_document{file}, {"a"}));
  }
}

TEST_F(ContainerConfig, UnsetVariableIsAnErrorUnlessOnlyAnotherNodeUsesIt) {
  const auto text = insecure + pod_table("a", "data = \"a\"\n") +
                    pod_table("b", "data = \"${US_UNSET}/b\"\nlisten = \"${US_UNSET}:7101\"\n");
  const auto error =
      "kv.toml:13: node.listen: the environment variable US_UNSET is not set; set it, or write "
      "${US_UNSET:-default}";
  EXPECT_EQ(problem(text), error);
  EXPECT_EQ(problem(text, {"b"}), error);
  EXPECT_EQ(problem(text, {"a"}), "accepted");
  EXPECT_EQ(problem(text, {""}), "accepted");
  EXPECT_THAT(problem(text + "admin = \"${US_PORT}\"\n", {"a"}),
              HasSubstr("kv.toml:14: node.admin: the environment variable US_PORT"));
}

TEST_F(ContainerConfig, NodesShareListenersAndAreReachedAtTheirAdvertisedHosts) {
  for (const std::string listen : {"0.0.0.0:7101", "${US_HOST}:7101"}) {
    const auto keys =
        "data = \"d\"\nadmin = \"[0::0]:8101\"\nredis = \"0.0.0.0:6379\"\nlisten = \"" + listen +
        "\"\n";
    auto config = load(insecure + pod_table("a", keys) + pod_table("b", keys));
    ASSERT_TRUE(config) << config.error().text;
    const auto& b = config->nodes[1];
    EXPECT_EQ(to_string(listen_endpoint(b)), expanded(listen));
    EXPECT_EQ(to_string(admin_endpoint(b)), "b.kv:8101");
    EXPECT_EQ(to_string(reachable_endpoint(b, b.frontends.at("redis"))), "b.kv:6379");
  }
}

TEST_F(ContainerConfig, ListenFollowsTheRulesOfOtherListeners) {
  const std::string node =
      "[[node]]\nname = \"a\"\naddress = \"127.0.0.1:7101\"\ndata = \"a\"\nlisten = "
      "\"0.0.0.0:7102\"\n";
  EXPECT_THAT(problem(node), HasSubstr("node.listen: 0.0.0.0:7102 is not a loopback address"));
  EXPECT_THAT(problem(insecure + node + "admin = \"127.0.0.1:7102\"\n"),
              HasSubstr("is taken by node a's listen"));
  EXPECT_THAT(
      problem(insecure + node +
              "[[node]]\nname = \"b\"\naddress = \"[::ffff:127.0.0.1]:7101\"\ndata = \"b\"\n"),
      HasSubstr("is taken by node a's address"));
}

TEST_F(ContainerConfig, EachMachineHasItsOwnLoopbackPorts) {
  const auto nodes = [](const std::string& second) {
    return "[[node]]\nname = 'a'\naddress = '10.0.0.1:1'\ndata = 'a'\nadmin = '127.0.0.1:8101'\n"
           "[[node]]\nname = 'b'\naddress = '" +
           second + "'\ndata = 'b'\nadmin = '127.0.0.1:8101'\n";
  };
  EXPECT_EQ(problem(insecure + nodes("10.0.0.2:1")), "accepted");
  EXPECT_THAT(problem(insecure + nodes("10.0.0.1:2")), HasSubstr("is taken by node a's admin"));
}

TEST_F(ContainerConfig, EndpointsHaveOneForm) {
  EXPECT_EQ(to_string(*parse_endpoint("[FD00:0::01]:1")), "[fd00::1]:1");
  EXPECT_EQ(to_string(*parse_endpoint("Shop_KV_1:1")), "shop_kv_1:1");
  EXPECT_TRUE(parse_endpoint("[0:0:0:0:0:0:0:1]:1")->is_loopback());
  EXPECT_TRUE(may_be_same_endpoint({"a.kv.", 1}, {"a.kv", 1}));
}

TEST_F(ContainerConfig, HttpHostsAreNamesWithoutPorts) {
  const auto node = insecure + pod_table("a", "data = \"a\"\n");
  EXPECT_THAT(load("http_hosts = [\"KV.${US_UNSET:-shop}.\"]\n" + node)->http_hosts,
              testing::ElementsAre("kv.shop"));
  for (const std::string host : {"kv.shop:8101", "*.shop", "http://kv.shop", ""})
    EXPECT_THAT(problem("http_hosts = [\"" + host + "\"]\n" + node),
                HasSubstr("kv.toml:4: cluster.http_hosts: \"" + host + "\" is not a host name"));
}

}  // namespace
}  // namespace understudy
