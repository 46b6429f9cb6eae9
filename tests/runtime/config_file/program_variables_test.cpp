// Tests the environment variables in a program's own tables.

#include <understudy/config_reader.hpp>

#include "actors/cluster/settings/received_config.hpp"
#include "runtime/config_file/shared_settings.hpp"
#include "runtime/core/config/variables.hpp"
#include "tests/support/scoped_variable.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy {
namespace {

using testing::HasSubstr;
using testing::Not;

class ProgramVariables : public testing::Test {
 protected:
  /// Returns the shared settings of a file with `tables`.
  static std::string stored(const std::string& tables) {
    const std::string node = "\n[[node]]\nname = 'a'\naddress = '127.0.0.1:1'\ndata = 'a'";
    return parse_config(in_first_release(tables) + node, "x",
                        {.services = {}, .frontend_keys = {}, .tables = {"own"}})
        ->file_settings();
  }

  static std::string in_first_release(const std::string& tables) {
    return "[cluster]\nname = 'demo'\n" + tables;
  }

  /// Returns what `read` finds in the received `settings`, or the error.
  static std::string receive(const std::string& settings,
                             const std::function<std::string(const toml_reader&)>& read) {
    std::string value;
    config_schema schema{.services = {}, .frontend_keys = {}, .tables = {"own"}};
    schema.read_tables = [&](const toml_reader& file, const cluster_config&) {
      value = read(file);
    };
    const auto config = config_for_command({.settings = {settings}}, schema);
    return config ? value : config.error().text;
  }

  static std::string read_secret(const toml_reader& file) {
    return file.table("own")->with_variables().string("key");
  }

  static std::string read_plain(const toml_reader& file) {
    return file.table("own")->string("key");
  }

 private:
  test::scoped_variable key_{"US_PROGRAM_KEY", "planted-secret"};
  test::scoped_variable pin_{"US_PROGRAM_PIN", "q7z"};
};

TEST_F(ProgramVariables, AreStoredAsReferencesAndExpandOnlyOnRequest) {
  const auto settings = stored("[own]\nkey = '${US_PROGRAM_KEY}'");
  EXPECT_THAT(settings, Not(HasSubstr("planted")));
  EXPECT_EQ(receive(settings, read_secret), "planted-secret");
  EXPECT_THAT(receive(settings, read_plain), HasSubstr("own.key: refers to ${US_PROGRAM_KEY}"));
  EXPECT_THAT(receive(stored("[own]\nkey = '${US_PROGRAM_KEY:-x}'"), read_secret),
              HasSubstr("has no default"));
  for (const auto read : {read_secret, read_plain})
    EXPECT_EQ(receive(stored("[own]\nkey = '$${x}'"), read), "${x}");
}

TEST_F(ProgramVariables, NeverExpandInTheReceivedTablesOfTheFramework) {
  const auto read = [](const toml_reader& file) {
    return file.with_variables().table("cluster")->string("users");
  };
  EXPECT_EQ(receive(stored("users = '$${US_PROGRAM_KEY}'"), read), "${US_PROGRAM_KEY}");
}

TEST_F(ProgramVariables, AppearInErrorsAsReferences) {
  const auto read = [](const toml_reader& file) {
    return file.table("own")->with_variables().choice_or("key", {"on", "off"}, "on");
  };
  for (const std::string key : {"${US_PROGRAM_KEY}", "${US_PROGRAM_PIN}", "x${US_PROGRAM_PIN}x"})
    EXPECT_THAT(receive(stored("[own]\nkey = '" + key + "'"), read), HasSubstr(key + "\" is not"));
  EXPECT_EQ(conceal_secrets("xplanted-secret aq7za"), "x${US_PROGRAM_KEY} aq7za");
}

TEST_F(ProgramVariables, ReplaceOnlyTheValuesThatTheFirstReleaseHasStored) {
  const auto file = stored("[own]\nkey = '${US_PROGRAM_KEY}'\nlist = ['a', '${X}']\nsize = 1");
  const auto former = in_first_release("[own]\nkey = 'older'\nlist = ['b', 'x']\nsize = 2");
  EXPECT_EQ(with_references(upgrade_stored(former), parse_settings(file)).text(),
            stored("[own]\nkey = '${US_PROGRAM_KEY}'\nlist = ['b', '${X}']\nsize = 2"));

  // An operator has applied this value on purpose.
  const auto applied = upgrade_stored(stored("[own]\nkey = 'plain'\n[service]"));
  EXPECT_EQ(with_references(applied, parse_settings(file)), applied);
  EXPECT_TRUE(with_removed_services(applied, parse_settings("[service.old]")).has_references());

  // The first release has stored `$${x}` without its escape.
  EXPECT_EQ(receive(in_first_release("[own]\nkey = '${x}'"), read_plain), "${x}");
  EXPECT_EQ(hash_with_values(parse_settings(stored("[own]\nkey = '${US_PROGRAM_KEY}'"))),
            upgrade_stored(in_first_release("[own]\nkey = 'planted-secret'")).hash());
}

}  // namespace
}  // namespace understudy
