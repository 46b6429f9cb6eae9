// Tests the output of the commands that need no running node: `call --help` and `losses`.
#include <understudy/app.hpp>

#include "actors/node/host/name_waiter.hpp"
#include "actors/replication/losses/conflict_list.hpp"
#include "actors/replication/losses/loss_files.hpp"
#include "apps/cli/commands/table.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "tests/support/program.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>

#include "tests/runtime/service/ledger.capnp.h"

namespace understudy::test {
namespace {

using namespace std::string_literals;
using testing::HasSubstr;

service bank_with_internal_transfer() {
  service s{"bank"};
  s.kind<ledger::Account>("account");
  s.on<ledger::Deposit, ledger::Balance>([](ledger::Deposit::Reader, ledger::Balance::Builder) {});
  s.on<ledger::Transfer, ledger::Balance>([](ledger::Transfer::Reader, ledger::Balance::Builder) {
   }).internal();
  return s;
}

/// Runs the program's command line in this process, and returns the standard output.
std::string output_of(std::vector<std::string> arguments) {
  arguments.insert(arguments.begin(), "bank");
  std::vector<char*> argv;
  for (auto& each : arguments) argv.push_back(each.data());
  testing::internal::CaptureStdout();
  understudy::main(static_cast<int>(argv.size()), argv.data(), bank_with_internal_transfer());
  return testing::internal::GetCapturedStdout();
}

/// A data directory with one lost Transfer and one conflict, both on a record of a named kind.
class LossesCommand : public testing::Test {
 protected:
  void SetUp() override {
    const auto disk = live_disk::open_directory(directory.path());
    ASSERT_TRUE(disk) << disk.error().text;
    capnp::MallocMessageBuilder request;
    request.initRoot<ledger::Transfer>();
    loss lost;
    lost.key = {{9}, {1}, 0};
    lost.service = "bank";
    lost.reason = "x\n\x1b";
    lost.origin_node = lost.node = "a";
    lost.keys = {"\0account\0x2"s, "plain key"};
    lost.type = capnp::typeId<ledger::Transfer>();
    lost.body = to_bytes(request);
    loss_writer journal{*disk, "bank/losses", loss_file_kind::losses, 1u << 20};
    ASSERT_TRUE(journal.append(std::vector<std::string>{encode(lost)}));
    conflict_list conflicts;
    conflicts.records.push_back({lost.keys[0], 3});
    ASSERT_TRUE(write_conflict_list(**disk, "bank/losses", conflicts));
  }

  ::test::temporary_directory directory;
};

TEST(CallCommand, HelpOmitsInternalRequests) {
  const auto help = output_of({"call", "--help"});
  EXPECT_THAT(help, HasSubstr("bank Deposit"));
  EXPECT_THAT(help, testing::Not(HasSubstr("Transfer")));
}

TEST(TextTable, EscapesControlCharacters) {
  testing::internal::CaptureStdout();
  print(text_table{{"a\r", "b\nc"}, {"d", "e"}});
  EXPECT_EQ(testing::internal::GetCapturedStdout(), "a\\x0d  b\\nc\nd      e\n");
}

TEST(RunCommand, WarnsIfTheOwnNameResolvesOnlyToLoopback) {
  const endpoint name{"kv-a.kv.test", 7101};
  auto resolved = *resolve_host({"127.0.1.1", 7101});
  EXPECT_THAT(loopback_warning("address", name, resolved).value_or(""),
              testing::AllOf(HasSubstr("loopback address 127.0.1.1:7101"),
                             HasSubstr("set listen to 0.0.0.0:7101")));
  resolved.push_back(resolve_host({"10.77.0.1", 7101})->front());
  EXPECT_EQ(loopback_warning("address", name, resolved), std::nullopt);
}

TEST_F(LossesCommand, ShowsKeysAsTheAuthorWroteThem) {
  const auto table = output_of({"losses", "--data", directory.path()});
  EXPECT_THAT(table, HasSubstr(R"(Transfer  keys account[x2] plain\x20key)"));
  EXPECT_THAT(table, HasSubstr("account[x2] 3 times"));
  EXPECT_THAT(table, HasSubstr(R"((x\n\x1b))"));
  const auto json = output_of({"losses", "--data", directory.path(), "--json"});
  EXPECT_THAT(json, HasSubstr(R"("keys":["account[x2]","plain\\x20key"])"));
  EXPECT_THAT(json, HasSubstr(R"("key":"account[x2]")"));
}

TEST_F(LossesCommand, DoesNotReplayAnInternalRequest) {
  const auto config = directory.path() + "/bank.toml";
  std::ofstream{config} << "[cluster]\nname = \"demo\"\n[service.bank]\n[[node]]\nname = "
                           "\"a\"\naddress = \"127.0.0.1:1\"\ndata = \""
                        << directory.path() << "\"\n";
  EXPECT_THAT(output_of({"losses", "--data", directory.path(), "--replay", "--overwrite",
                         "--config", config}),
              HasSubstr("replay rejected (the request is internal"));
}

}  // namespace
}  // namespace understudy::test
