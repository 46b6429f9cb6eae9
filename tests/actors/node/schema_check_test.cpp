// Tests the rules of the schema check, and simulated clusters whose programs change a stored type.
#include <understudy/testing.hpp>

#include "actors/node/program.hpp"
#include "runtime/cluster/schema_rules.hpp"
#include "tests/actors/node/versioned_bank.hpp"

#include <gmock/gmock.h>

namespace versions::schema_check {
namespace {

using namespace std::chrono_literals;
using testing::AllOf;
using testing::HasSubstr;
namespace us = understudy;

/// Returns a program that stores `Item`, and optionally a further type.
template <class Item>
us::app shop(std::string version, bool has_ranges = false) {
  us::service store{"shop"};
  store.kind<Item>("item");
  if (has_ranges) store.kind<Range>("range");
  return {.name = "shop", .services = {store}, .version = std::move(version)};
}

us::program_schemas schemas_of(const us::app& program) {
  return us::describe_stored_types(program.services, program.version);
}

std::string catalog_after(const std::vector<us::app>& programs) {
  std::string catalog;
  for (const auto& each : programs) catalog = *us::add_schemas(catalog, schemas_of(each));
  return catalog;
}

/// Returns the reason why `program` may not start, or an empty string.
std::string refusal(const std::string& catalog, const us::app& program,
                    const std::string& id = "") {
  const auto checked = us::check_schemas(catalog, schemas_of(program), id);
  return checked ? "" : checked.error().text;
}

template <class Before, class After>
std::string refusal() {
  return refusal(catalog_after({shop<Before>("1")}), shop<After>("2"));
}

/// Returns the value for --accept-schema-change, with which a refusal ends.
std::string change_id(const std::string& text) {
  return text.substr(text.rfind("change ") + 7, 8);
}

TEST(SchemaRules, AcceptEveryPermittedChangeInBothDirections) {
  EXPECT_EQ((refusal<Old, New>() + refusal<New, Old>()), "");
  EXPECT_EQ((refusal<OldItem, RenamedItem>() + refusal<RenamedItem, OldItem>()), "");
  EXPECT_EQ((refusal<OldItem, UnionItem>() + refusal<UnionItem, OldItem>()), "");
}

TEST(SchemaRules, NameTheIncompatibleField) {
  EXPECT_THAT((refusal<OldItem, WideItem>()),
              HasSubstr("in the state of \"item\" of service shop, WideItem.id @0 has changed its "
                        "type from UInt8 to UInt32 (stored by version 1)"));
  EXPECT_THAT((refusal<Shelf, WideShelf>()), HasSubstr("WideShelf.items[].id @0 has changed"));
  EXPECT_THAT((refusal<OldItem, PresetItem>()), HasSubstr("its default from none to 7"));
  EXPECT_THAT((refusal<Shelf, PresetShelf>()), HasSubstr("items @0 has changed its default"));
  EXPECT_THAT((refusal<NewItem, UnionItem>()), HasSubstr("urgent @1 has moved into, out of"));
  EXPECT_THAT((refusal<Range, SwappedRange>()),
              HasSubstr("high @0 has changed its number from @1"));
  EXPECT_THAT((refusal<ModeBox, SwappedModeBox>()), HasSubstr("modes[].fast @0 has changed its"));
  EXPECT_THAT((refusal<Pay<OldItem>, Pay<WideItem>>()), HasSubstr("Pay.options.id @0"));
}

TEST(SchemaRules, KeepOnlyTheVersionsThatAddFields) {
  const auto catalog = catalog_after({shop<NewItem>("2")});
  EXPECT_EQ(catalog_after({shop<OldItem>("1"), shop<NewItem>("2"), shop<OldItem>("1")}), catalog);
  EXPECT_TRUE(*us::check_schemas(catalog, schemas_of(shop<OldItem>("1"))));
  EXPECT_FALSE(*us::check_schemas(catalog, schemas_of(shop<OldItem>("1", true))));
}

TEST(SchemaRules, AcceptOnlyTheChangeWithTheGivenId) {
  const auto catalog = catalog_after({shop<OldItem>("1", true)});
  const auto id = change_id(refusal(catalog, shop<WideItem>("2")));
  EXPECT_NE(refusal(catalog, shop<PresetItem>("2"), id), "");
  const auto next = *us::add_schemas(catalog, schemas_of(shop<WideItem>("2")), id);
  EXPECT_EQ(refusal(next, shop<WideItem>("2", true)), "");
  EXPECT_NE(refusal(next, shop<OldItem>("1"), id), "");
}

TEST(SchemaRules, CoverTheMessagesOfEntitiesAndEffectsButNoConstRequest) {
  auto bank = bank_app_of(1);
  const auto catalog = catalog_after({bank});
  EXPECT_EQ(refusal(catalog, bank_app_of(2)), "");
  auto& receivers = us::detail::service_access::receivers(bank.services[0]);
  for (auto& each : receivers) each.handlers[0].request = capnp::Schema::from<Pay<capnp::Text>>();
  EXPECT_THAT(
      refusal(catalog, bank),
      AllOf(HasSubstr("a message to \"account\""), HasSubstr("a message to \"transfer\""),
            HasSubstr("Pay.options @2 has changed its type from struct OldOptions to Text")));
  for (auto& each : receivers) each.handlers[0].is_read_only = true;
  EXPECT_EQ(refusal(catalog, bank), "");
}

TEST(SchemaRules, CoverTheRowsOfTables) {
  auto bank = bank_app_of(1);
  auto& tables = us::detail::service_access::receivers(bank.services[0])[0].tables;
  tables.push_back({"items", capnp::Schema::from<OldItem>()});
  const auto catalog = catalog_after({bank});
  tables[0].row = capnp::Schema::from<WideItem>();
  EXPECT_THAT(refusal(catalog, bank), HasSubstr("the table \"items\" of \"account\""));
}

TEST(SchemaRules, WarnOnceOfAMessageWithAnotherTypeId) {
  auto bank = bank_app_of(1);
  const auto catalog = catalog_after({bank});
  us::detail::service_access::receivers(bank.services[0])[1].handlers[0].request =
      capnp::Schema::from<Range>();
  const auto renamed = schemas_of(bank);
  EXPECT_THAT(us::find_renamed_messages(catalog, renamed),
              testing::ElementsAre(AllOf(HasSubstr("had the type Pay"), HasSubstr("type Range"))));
  EXPECT_TRUE(us::find_renamed_messages(*us::add_schemas(catalog, renamed), renamed).empty());
}

TEST(SchemaRules, RejectADamagedCatalogAndBoundItsSize) {
  auto program = schemas_of(shop<Shelf>("1"));
  program.layouts.pop_back();
  EXPECT_FALSE(us::decode_catalog(us::encode_catalog({program})));
  EXPECT_FALSE(us::decode_catalog("junk"));
  const auto large = [](const std::string& role, std::size_t bytes) {
    return us::program_schemas{role, {{{"shop", role}, 0}}, {{std::string(bytes, 'x')}}};
  };
  std::string catalog;
  for (const auto* role : {"a", "b", "c"})
    catalog = *us::add_schemas(catalog, large(role, 400'000));
  EXPECT_EQ(us::decode_catalog(catalog)->front().version, "b");
  EXPECT_FALSE(us::add_schemas(catalog, large("d", us::catalog_bytes_max)));
}

class SchemaCheck : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(cluster_.wait_for_leader());
    cluster_.advance(2s);
  }

  void start(const std::string& node, const us::app& program, const std::string& accepted = "") {
    auto config = us::simulated_config("shop");
    config.accepted_schema_change = accepted;
    cluster_.node(node).set_next_program(us::make_program(program, config));
    cluster_.node(node).upgrade();
    cluster_.node(node).restart();
  }
  /// Returns why `node` has ended within some seconds, or an empty string.
  std::string exit_of(const std::string& node) {
    auto& watched = cluster_.node(node);
    (void)watched.run_until([&] { return !watched.running(); }, 3s);
    return watched.exit_message();
  }
  std::string run(const std::string& node, const us::app& program, const std::string& id = "") {
    start(node, program, id);
    return exit_of(node);
  }

  us::simulated_cluster cluster_{{.seed = us::test_seed()}, [] { return shop<OldItem>("1"); }};
};

TEST_F(SchemaCheck, AllowsRestartsAndRollbacksDuringAnUpgrade) {
  EXPECT_EQ(run("c", shop<NewItem>("2")), "");
  EXPECT_EQ(run("a", shop<OldItem>("1")), "");
  cluster_.node("a").crash();
  cluster_.node("b").crash();
  EXPECT_EQ(run("c", shop<NewItem>("2")), "");
  EXPECT_EQ(run("c", shop<OldItem>("1")), "");
  EXPECT_THAT(run("c", shop<WideItem>("3")), HasSubstr("WideItem.id @0"));
}

TEST_F(SchemaCheck, RemembersAVersionThatWasRolledBack) {
  EXPECT_EQ(run("c", shop<NewItem>("2")), "");
  EXPECT_EQ(run("c", shop<OldItem>("1.1", true)), "");
  EXPECT_THAT(run("b", shop<RivalItem>("3")),
              HasSubstr("note @1 has changed its type from Bool to Text (stored by version 2)"));
}

TEST_F(SchemaCheck, StopsOneOfTwoRivalVersions) {
  start("b", shop<NewItem>("2"));
  start("c", shop<RivalItem>("3"));
  const auto at_b = exit_of("b"), at_c = exit_of("c");
  EXPECT_NE(at_b.empty(), at_c.empty());
  EXPECT_THAT(at_b + at_c, HasSubstr("@1 has changed its type"));
}

TEST_F(SchemaCheck, StopsANodeWithAnEmptyDisk) {
  start("c", shop<WideItem>("2"));
  cluster_.node("c").restart_empty();
  EXPECT_TRUE(cluster_.node("c").running());
  EXPECT_THAT(exit_of("c"), HasSubstr("WideItem.id @0"));
}

TEST_F(SchemaCheck, AnAcceptedChangeStopsNoRunningNode) {
  const auto id = change_id(run("c", shop<WideItem>("2")));
  EXPECT_EQ(run("c", shop<WideItem>("2"), id), "");
  EXPECT_EQ(exit_of("a") + exit_of("b"), "");
  EXPECT_EQ(run("b", shop<WideItem>("2")), "");
  EXPECT_THAT(run("a", shop<OldItem>("1")), HasSubstr("from UInt32 to UInt8"));
}

}  // namespace
}  // namespace versions::schema_check
