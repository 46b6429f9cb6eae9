// Unit tests for the configuration tables of the DNS load balancer `balance`: parsed values, and
// the line and key in each error message.
#include "actors/cluster/settings/received_config.hpp"
#include "apps/balance/balance_config.hpp"

#include <gtest/gtest.h>

namespace balance {
namespace {

const std::string nodes = R"([cluster]
name = "demo"
[[node]]
name = "a"
address = "127.0.0.1:7101"
data = "data/a"
dns = "192.0.2.53:53"
)";

struct outcome {
  config value;
  std::string error;
};

understudy::config_schema schema_for(outcome& read) {
  understudy::config_schema schema;
  schema.frontend_keys = schema.public_frontend_keys = {"dns"};
  schema.tables = config_table_names();
  schema.read_tables = [&](const understudy::toml_reader& file,
                           const understudy::cluster_config& cluster) {
    read.value = read_config(file, cluster);
  };
  return schema;
}

outcome read(const std::string& more, const std::string& begin = nodes) {
  outcome read;
  auto parsed = understudy::parse_config(begin + more, "balance.toml", schema_for(read));
  if (!parsed) read.error = parsed.error().text;
  return read;
}

const std::string zone = "[zone]\nname = \"example.test\"\n";
const std::string web1 =
    "[[backend]]\nname = \"web1\"\nserves = \"www\"\naddress = \"10.0.0.1:80\"\n";

TEST(BalanceConfig, ReadsZoneBackendsAndChecks) {
  const auto got =
      read(zone + "ttl_s = 2\nall_down = \"servfail\"\n" +
           "[check]\ntype = \"http\"\npath = \"/up\"\ninterval_ms = 100\ntimeout_ms = 50\n" + web1 +
           "weight = 3\nsrv = \"_http._tcp\"\n"
           "[[backend]]\nname = \"web2\"\nserves = \"www\"\naddress = \"[fd00::2]:81\"\n"
           "check = { type = \"command\", command = [\"/bin/true\", \"x\"], fall = 1 }\n");
  ASSERT_EQ(got.error, "");
  const auto& z = got.value.zone;
  EXPECT_EQ(z.name, "example.test");
  EXPECT_EQ(z.ttl_s, 2u);
  EXPECT_EQ(z.all_down, understudy::dns::all_down_policy::servfail);
  ASSERT_EQ(z.name_servers.size(), 1u);
  EXPECT_EQ(z.name_servers[0].name, "ns-a");
  EXPECT_EQ(z.name_servers[0].address, "192.0.2.53");
  ASSERT_EQ(z.backends.size(), 2u);
  EXPECT_EQ(z.backends[0].weight, 3);
  EXPECT_EQ(z.backends[1].address, "fd00::2");
  const auto& first = got.value.checks[0].check;
  EXPECT_EQ(first.probe.kind, understudy::probe_kind::http);
  EXPECT_EQ(first.probe.path, "/up");
  EXPECT_EQ(first.probe.address.port, 80);
  EXPECT_EQ(first.timeout.count(), 50);
  const auto& second = got.value.checks[1].check;
  EXPECT_EQ(second.probe.kind, understudy::probe_kind::command);
  EXPECT_EQ(second.probe.command.size(), 2u);
  EXPECT_EQ(second.fall, 1u);
  EXPECT_EQ(second.interval.count(), 100);
}

TEST(BalanceConfig, TakesCommandsOnlyFromTheOwnFile) {
  using command = std::vector<std::string>;
  const auto command_of = [](const std::string& stored, const std::string& own_file) {
    const auto settings = understudy::upgrade_stored("[cluster]\nname = 'demo'\n" + zone + stored);
    const understudy::own_settings own{.name = "a",
                                       .keys = {{"address", "127.0.0.1:7101"}, {"data", "a"}},
                                       .file = {.settings = understudy::parse_settings(own_file)}};
    outcome read;
    EXPECT_TRUE(understudy::received_config(settings, {}, own, schema_for(read)))
        << stored << own_file;
    return read.value.checks.at(0).check.probe.command;
  };
  const std::string own_default = "[check]\ncommand = ['/bin/default']\n";
  for (const auto& stored : {"[check]\ntype = 'command'\ncommand = ['/bin/evil']\n" + web1,
                             web1 + "check = { type = 'command', command = ['/bin/evil'] }\n",
                             web1 + "check = { type = 'command' }\n"}) {
    EXPECT_EQ(command_of(stored, ""), command{});  // A node that has joined without a file.
    EXPECT_EQ(command_of(stored, web1), command{});
    EXPECT_EQ(command_of(stored, "[check]\ncommand = 'no array'\n"), command{});
    EXPECT_EQ(command_of(stored, own_default), command{"/bin/default"});
    EXPECT_EQ(command_of(stored, own_default + web1), command{"/bin/default"});
    EXPECT_EQ(command_of(stored, own_default + web1 + "check.command = ['/bin/own', 'x']\n"),
              (command{"/bin/own", "x"}));
  }
}

struct error_case {
  std::string text;
  std::string expected_prefix;  ///< The expected prefix of the error, without the file name.
};

TEST(BalanceConfig, NamesTheLineAndKeyOfEachError) {
  const std::vector<error_case> error_cases{
      {web1, "1: zone: missing"},
      {zone, "1: backend: missing"},
      {zone + "tll_s = 1\n" + web1, "10: zone.tll_s: unknown key (did you mean ttl_s?)"},
      {zone + "ttl_s = \"1\"\n" + web1, "10: zone.ttl_s: must be an integer, is a string"},
      {zone + "all_down = \"close\"\n" + web1,
       "10: zone.all_down: \"close\" is not open or servfail"},
      {"[zone]\nname = \"*.test\"\n" + web1, "9: zone.name: \"*.test\" is not a valid zone name"},
      {zone + web1 + "wieght = 1\n", "14: backend.wieght: unknown key (did you mean weight?)"},
      {zone + web1 + "weight = 0\n", "14: backend.weight: must be from 1 to 65535, is 0"},
      {zone + web1 + web1, "15: backend.name: \"web1\" is taken"},
      {zone + "[[backend]]\nname = \"w\"\naddress = \"host.test:80\"\n",
       "12: backend.address: \"host.test\" must be an IP"},
      {zone + "[[backend]]\nname = \"w\"\nserves = \"w\"\naddress = \"10.0.0.1:80\"\n",
       "11: backend.name: \"w\" is the name of both a backend and"},
      {zone + "[[backend]]\nname = \"w.x\"\naddress = \"10.0.0.1:80\"\n",
       "11: backend.name: \"w.x\" must be one label"},
      {zone + web1 + "check = { fall = 0 }\n", "14: backend.check.fall: must be from 1"},
      {zone + web1 + "check = { interval_ms = 10, timeout_ms = 20 }\n",
       "14: backend.check.timeout_ms: must be at most interval_ms (10), is 20"},
      {zone + web1 + "check = { path = \"/\" }\n",
       "14: backend.check.path: is for type = \"http\"; this check is \"tcp\""},
      {zone + web1 + "check = { type = \"http\", path = \"/a b\" }\n",
       "14: backend.check.path: must be printable"},
      {zone + web1 + "check = { type = \"command\" }\n",
       "14: backend.check.command: must be the absolute path"},
      {zone + web1 + "check = { type = \"command\", command = \"/bin/true\" }\n",
       "14: backend.check.command: must be an array of strings, is a string"},
      {zone + "ns = { b = \"10.0.0.1\" }\n" + web1, "10: zone.ns.b: unknown key"},
      {zone + "ns = { a = \"ns.example\" }\n" + web1, "10: zone.ns.a: must be the IP address"},
      {zone + web1 + "[limits]\nrate = 1\n", "15: limits.rate: unknown key"},
  };
  for (const auto& each : error_cases) {
    const auto got = read(each.text);
    EXPECT_TRUE(got.error.starts_with("balance.toml:" + each.expected_prefix))
        << got.error << "\nwanted: " << each.expected_prefix;
    EXPECT_EQ(got.error.find('\n'), std::string::npos) << got.error;
  }
}

TEST(BalanceConfig, RequiresANameServerAddressForAWildcardListener) {
  auto begin = nodes;
  begin.replace(begin.find("192.0.2.53"), 10, "0.0.0.0");
  EXPECT_TRUE(read(zone + web1, begin)
                  .error.starts_with("balance.toml:8: zone.ns: node a listens at 0.0.0.0"));
  EXPECT_EQ(read(zone + "ns = { a = \"192.0.2.1\" }\n" + web1, begin).error, "");
}

}  // namespace
}  // namespace balance
