// Tests the command line of the guard program by running real processes. An invalid node name or
// file name must produce an error message and a nonzero exit code.
#include "tests/support/free_ports.hpp"
#include "tests/support/program.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>

namespace {

using testing::HasSubstr;

struct GuardCommands : testing::Test {
  GuardCommands() {
    std::ofstream{file} << "[cluster]\nname = \"web\"\n[vip]\nsafety = 'heartbeat'\naddresses = "
                           "[\"10.0.0.100/24\"]\n"
                           "[[node]]\nname = \"a\"\naddress = \"127.0.0.1:7101\"\n"
                           "admin = \"127.0.0.1:1\"\ndata = \"a\"\ninterface = \"e0\"\n"
                           "[[node]]\nname = \"b\"\naddress = \"127.0.0.1:7102\"\ndata = \"b\"\n"
                           "interface = \"e0\"\n";
  }
  test::run_result run(const std::vector<std::string>& arguments) {
    return test::run(GUARD_PROGRAM, arguments);
  }

  test::temporary_directory directory;
  std::string file = directory.path() + "/web.toml";
};

TEST_F(GuardCommands, CheckAcceptsValidConfiguration) {
  const auto checked = run({"check", "--config", file});
  EXPECT_EQ(checked.code, 0);
  EXPECT_EQ(checked.output, file + " is valid: 10.0.0.100/24 on one of the nodes a, b\n");
}

TEST_F(GuardCommands, CheckWarnsOfHooksWithoutAProgram) {
  std::ofstream{file, std::ios::app} << "[hook]\npassive = [\"sh\"]\nactive = [\"/no/such\"]\n"
                                     << "fence = [\"" << file << "\"]\n";
  const auto checked = run({"check", "--config", file});
  EXPECT_EQ(checked.code, 0);
  EXPECT_THAT(checked.output,
              HasSubstr("hook.active cannot run on this machine: /no/such does not exist"));
  EXPECT_THAT(checked.output, HasSubstr("web.toml is not executable"));
  EXPECT_THAT(checked.output, testing::Not(HasSubstr("hook.passive")));
}

TEST_F(GuardCommands, WarnOfProgramsThatOtherUsersCanChange) {
  const auto script = [&](const std::string& name, unsigned mode) {
    const auto path = directory.path() + "/" + name;
    std::ofstream{path} << "#!/bin/sh\n";
    std::filesystem::permissions(path, static_cast<std::filesystem::perms>(mode));
    return "['" + path + "']";
  };
  std::ofstream{file}
      << "[cluster]\nname = 'web'\n[vip]\nsafety = 'heartbeat'\naddresses = []\n[hook]\nactive = "
      << script("open-hook", 0777) << "\nfault = " << script("safe-hook", 0755)
      << "\n[server.web.check]\ntype = 'command'\ncommand = " << script("open-check", 0775)
      << "\n[[node]]\nname = 'a'\ndata = '" << directory.path()
      << "/a'\naddress = '127.0.0.1:" << understudy::free_ports(1)[0] << "'\n";
  test::program node{GUARD_PROGRAM, {"run", "--config", file, "--node", "a"}};
  ASSERT_TRUE(node.line_with("a is up")) << node.output();
  node.signal(SIGTERM);
  EXPECT_EQ(node.wait(), 0);
  for (const auto& output : {node.output(), run({"check", "--config", file}).output}) {
    for (const auto* text : {"open-hook", "open-check", "run chmod go-w"})
      EXPECT_THAT(output, HasSubstr(text));
    EXPECT_THAT(output, testing::Not(HasSubstr("safe-hook")));
  }
}

TEST_F(GuardCommands, CheckRefusesKeysWithoutEffect) {
  for (const auto& [line, error] : {std::pair{"lease_ms = 5000", "vip.lease_ms: has no effect"},
                                    {"preempt_delay_ms = 5", "vip.preempt_delay_ms: has no effect"},
                                    {"[hook]\nfence = []", "hook.fence: names no program"}}) {
    std::ofstream{file}
        << "[cluster]\nname = \"web\"\n[vip]\nsafety = 'heartbeat'\naddresses = []\n"
        << line << "\n";
    const auto checked = run({"check", "--config", file});
    EXPECT_EQ(checked.code, 2);
    EXPECT_THAT(checked.output, HasSubstr(error));
  }
}

TEST_F(GuardCommands, ReportUnknownOrUnreachableNode) {
  for (const auto& arguments :
       std::vector<std::vector<std::string>>{{"maintenance", "--config", file, "--node", "x", "on"},
                                             {"run", "--config", file, "--node", "x"}}) {
    const auto unknown_node = run(arguments);
    EXPECT_EQ(unknown_node.code, 2) << arguments[0];
    EXPECT_EQ(unknown_node.output, file + ": there is no node x; it has a, b\n");
  }
  const auto without_admin = run({"maintenance", "--config", file, "--node", "b", "on"});
  EXPECT_EQ(without_admin.code, 2);
  EXPECT_THAT(without_admin.output, HasSubstr("node b has no admin address"));
  const auto down = run({"maintenance", "--config", file, "--node", "a", "on"});
  EXPECT_EQ(down.code, 1);
  EXPECT_THAT(down.output, HasSubstr("a: "));
  const auto status = run({"status", "--config", file, "--json"});
  EXPECT_EQ(status.code, 1);
  for (const auto* text : {"\"verdict\"", "no_response", "no node responds; a: nothing listens"})
    EXPECT_THAT(status.output, HasSubstr(text));
}

TEST_F(GuardCommands, PreferConfigOptionThenEnvironmentThenDefaultFile) {
  const auto file_of = [&](const std::vector<std::string>& arguments) {
    const auto text = run(arguments).output;
    return std::string{text.begin(), std::ranges::find(text, ':')};
  };
  ::unsetenv("UNDERSTUDY_CONFIG");
  EXPECT_EQ(file_of({"check"}), "guard.toml");
  ::setenv("UNDERSTUDY_CONFIG", "variable.toml", 1);
  EXPECT_EQ(file_of({"check"}), "variable.toml");
  EXPECT_EQ(file_of({"check", "--config", "option.toml"}), "option.toml");
  ::unsetenv("UNDERSTUDY_CONFIG");
}

}  // namespace
