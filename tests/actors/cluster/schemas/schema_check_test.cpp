// Tests the rules of the schema check, and simulated clusters whose programs change a stored type.
#include <understudy/testing.hpp>

#include "actors/cluster/schemas/schema_rules.hpp"
#include "actors/entity/entity_host.hpp"
#include "actors/node/program.hpp"
#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/storage/state/state.hpp"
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

TEST(SchemaRules, RefuseARenumberingNearTheEndOfAType) {
  const std::string moved = " has changed its number from @1";
  EXPECT_THAT((refusal<ModeBox, InsertedModeBox>()), HasSubstr("modes[].fast @2" + moved));
  EXPECT_THAT((refusal<InsertedModeBox, ModeBox>()), HasSubstr("fast @1 has changed its number"));
  EXPECT_THAT((refusal<Range, HighOnly>()), HasSubstr("HighOnly.high @0" + moved));
  EXPECT_THAT((refusal<WideRange, HighOnly>()), HasSubstr("HighOnly.high @0" + moved));
  EXPECT_THAT((refusal<Range, MiddleRange>()), HasSubstr("MiddleRange.high @2" + moved));
  EXPECT_THAT((refusal<Range, GroupedHigh>()), HasSubstr("limits.high @0" + moved));
  EXPECT_THAT((refusal<Outcome, DrawnOutcome>()), HasSubstr("won @2" + moved));
  EXPECT_THAT((refusal<Pay<Range>, Pay<HighOnly>>()), HasSubstr("Pay.options.high @0" + moved));
  EXPECT_EQ((refusal<Range, TwoRanges>() + refusal<TwoRanges, Range>()), "");
}

TEST(SchemaRules, RefuseToMoveAMergedFieldToAnotherCell) {
  EXPECT_THAT((refusal<CountedCart, Cart>()),
              HasSubstr("lacks $Merge.counter on the field @1 in the entries of the field @0"));
  EXPECT_THAT((refusal<Cart, CountedCart>()), HasSubstr("annotation on CountedLine.quantity"));
  EXPECT_THAT((refusal<Page, CountedPage>()), HasSubstr("annotation on CountedPage.width"));
  EXPECT_THAT((refusal<Page, GroupedPage>()),
              HasSubstr("moved the merged field GroupedPage.views"));
  EXPECT_EQ((refusal<Cart, CartWithGifts>()), "");
}

/// Returns the catalog of a cluster with `catalog` after `program` has restored the shop.
std::string after_restore(const std::string& catalog, const std::string& of_backup,
                          const us::app& program) {
  const auto checked = *us::add_schemas_to_backup(of_backup, schemas_of(program), "");
  return *us::adopt_restored_catalog(catalog, {*us::decode_catalog(checked), {"shop"}});
}

TEST(SchemaRules, CompareTheNewClustersEarlierVersionsWithARestoredBackup) {
  const auto running = shop<OldItem>("3");
  const auto before = catalog_after({shop<RivalItem>("2"), running});
  const auto after = after_restore(before, catalog_after({shop<NewItem>("1")}), running);
  EXPECT_THAT(refusal(after, shop<RivalItem>("2")), HasSubstr("stored by version 1"));
  EXPECT_EQ(refusal(after, shop<NewItem>("1")) + refusal(after, running), "");
}

TEST(SchemaRules, KeepTheServicesThatARestoreLeavesAlone) {
  const auto with_depot = [](us::app program, const us::service& depot) {
    program.services.push_back(depot);
    return program;
  };
  const auto running = with_depot(shop<OldItem>("2"), us::service{"depot"}.kind<Range>("range"));
  const auto rival = with_depot(shop<OldItem>("1"), us::service{"depot"}.kind<HighOnly>("range"));
  const auto of_backup = *us::select_services(catalog_after({rival}), {"shop"});
  const auto after = after_restore(catalog_after({running}), of_backup, running);
  EXPECT_EQ(after_restore(after, of_backup, running), after) << "a restore may be repeated";
  EXPECT_EQ(refusal(after, running), "");
  EXPECT_THAT(refusal(after, rival), HasSubstr("of service depot"));
}

TEST(SchemaRules, KeepOnlyTheLayoutsThatAddFields) {
  const auto catalog = catalog_after({shop<OldItem>("1"), shop<NewItem>("2")});
  EXPECT_TRUE(us::decode_catalog(catalog)->front().layouts.empty());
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

/// Returns the bank after `change` has edited the description of the entity type "account".
us::app bank_with(const std::function<void(us::detail::receiver_info&)>& change) {
  auto bank = bank_app_of(1);
  change(us::detail::service_access::receivers(bank.services[0])[0]);
  return bank;
}

/// Returns a program with one step for each letter of `plan`. All have the same app::version.
us::app bank_with_plan(
    const std::string& plan,
    const std::function<void(us::detail::step_info&)>& change = [](auto&) {}) {
  return bank_with([&](us::detail::receiver_info& entity) {
    for (const char letter : plan) {
      const std::string name(1, letter);
      entity.steps.push_back({name, name, [](auto&) {}, [](auto&) {}});
      change(entity.steps.back());
    }
  });
}

std::string release_refusal(const us::app& before, const us::app& after) {
  return refusal(catalog_after({before}), after);
}

TEST(StoredNames, LetAPlanOnlyGrow) {
  const auto first = bank_with_plan("ab");
  EXPECT_EQ(release_refusal(first, bank_with_plan("xaybz")), "");
  EXPECT_EQ(release_refusal(first, bank_with_plan("ab", [](auto& step) { step.name += "2"; })), "");
  EXPECT_THAT(release_refusal(first, bank_with_plan("ax")), HasSubstr(".formerly(\"b\")"));
  EXPECT_THAT(release_refusal(first, bank_with_plan("bxa")), HasSubstr("keep the order [a, b]"));
  const auto without_undos = bank_with_plan("ab", [](auto& step) { step.undo = nullptr; });
  EXPECT_THAT(release_refusal(first, without_undos), HasSubstr("lacks the undo of the step \"a\""));
  EXPECT_EQ(release_refusal(without_undos, first), "");
  const auto marked = bank_with_plan("ab", [](auto& step) { step.is_final = true; });
  EXPECT_THAT(release_refusal(first, marked), HasSubstr("is now final"));
  EXPECT_THAT(release_refusal(marked, first), HasSubstr("is now not final"));
}

TEST(StoredNames, OfRenamedStepsDoNotAppearInARefusedOrder) {
  const auto add_suffix = [](auto& step) { step.name += "2"; };
  EXPECT_THAT(release_refusal(bank_with_plan("ab", add_suffix), bank_with_plan("ba", add_suffix)),
              HasSubstr("to [b2, a2]: keep the order [a2, b2]"));
}

TEST(StoredNames, OfStepsAreUnique) {
  const auto bank = bank_with_plan("ab", [](auto& step) { step.stored_name = "a"; });
  EXPECT_THAT(bank.services[0].validate().error().text, HasSubstr("repeated former name"));
}

TEST(StoredNames, AllowARollbackUntilAChangeIsAccepted) {
  const auto first = bank_with_plan("a"), second = bank_with_plan("ab");
  const auto third = bank_with_plan("ac");
  const auto catalog = catalog_after({first, second, first});
  EXPECT_EQ(refusal(catalog, first) + refusal(catalog, second), "");
  const auto refused = refusal(catalog, third);
  ASSERT_THAT(refused, HasSubstr("lacks the step \"b\""));
  const auto next = *us::add_schemas(catalog, schemas_of(third), change_id(refused));
  EXPECT_EQ(refusal(next, third) + refusal(next, bank_with_plan("acd")), "");
  EXPECT_THAT(refusal(next, first), HasSubstr("lacks the step \"c\""));
}

TEST(StoredNames, KeepOnlyTheHandlersOfStoredMessages) {
  const auto renaming = [](std::size_t handler) {
    return bank_with([&](auto& to) {
      to.handlers[handler].request = capnp::Schema::from<Range>();
      to.handlers[handler].request_id = capnp::typeId<Range>();
    });
  };
  const auto first = bank_app_of(1);
  EXPECT_THAT(release_refusal(first, renaming(0)), HasSubstr("lacks the handler for Pay"));
  EXPECT_EQ(release_refusal(first, renaming(1)), "") << "only clients send an Order";
  const auto without_sends = bank_with([](auto& entity) { entity.usage = nullptr; });
  EXPECT_NE(refusal(catalog_after({first, without_sends}), renaming(0)), "");
}

TEST(StoredNames, KeepAnswerHandlersAndTheirReplyTypes) {
  const auto answered_with = [](capnp::StructSchema reply) {
    return bank_with([&](us::detail::receiver_info& entity) {
      entity.handlers[0].reply = reply;
      entity.handlers.push_back({entity.handlers[0].request, reply, /*is_answer=*/true});
    });
  };
  const auto first = answered_with(capnp::Schema::from<OldItem>());
  EXPECT_THAT(release_refusal(first, bank_app_of(1)), HasSubstr("the handler for answer<Pay>"));
  EXPECT_THAT(release_refusal(first, answered_with(capnp::Schema::from<NewItem>())),
              HasSubstr("give the reply struct the id"));
}

TEST(StoredNames, KeepKindsTablesMergeAnnotationsAndPartitionKeys) {
  EXPECT_THAT(release_refusal(shop<OldItem>("1", true), shop<OldItem>("2")),
              HasSubstr("\"range\" of service shop is missing"));
  const auto with_table = bank_with([](auto& to) { to.tables.push_back({"items", to.state}); });
  EXPECT_THAT(release_refusal(with_table, bank_app_of(1)), HasSubstr("lacks the table \"items\""));
  EXPECT_THAT((refusal<MergedTags, PlainTags>()), HasSubstr("lacks $Merge.set on the field @0"));
  EXPECT_EQ((refusal<PlainTags, MergedTags>()), "");
  auto grouped = shop<OldItem>("2");
  grouped.services[0].partition_by(
      [](std::string_view key) { return key.substr(0, key.find('/')); });
  EXPECT_THAT(release_refusal(shop<OldItem>("1"), grouped), HasSubstr("partition_by()"));
}

TEST(StoredNames, LetAServiceBeDroppedButNotRenamed) {
  const auto first = shop<OldItem>("1", true);
  const us::app renamed{.name = "shop", .services = {us::service{"store"}.kind<OldItem>("item")}};
  EXPECT_THAT(release_refusal(first, renamed), HasSubstr("has moved to service store"));
  ASSERT_EQ(release_refusal(first, bank_app_of(1)), "");
  EXPECT_THAT(refusal(catalog_after({first, bank_app_of(1)}), shop<OldItem>("3")),
              HasSubstr("\"range\" of service shop is missing"));
}

struct stocked_product : us::entity<Shelf> {
  using messages = us::list<OldItem>;
  void on(OldItem::Reader) {}
};
struct sending_cart : us::entity<Range> {
  using requests = us::list<OldItem>;
  void on(OldItem::Reader) { send<OldItem>(us::ref<stocked_product>{"tea"}); }
};
struct silent_cart : us::entity<Range> {
  using requests = us::list<OldItem>;
  void on(OldItem::Reader) {}
};

std::string setup_error(const us::service& only) try {
  (void)us::make_program({.name = "shop", .services = {only}}, us::simulated_config("shop"));
  return {};
} catch (const std::invalid_argument& e) {
  return e.what();
}

TEST(SendTargets, MustBeAddedTogetherWithTheirSender) {
  us::service store{"shop"};
  EXPECT_EQ(setup_error(store.add<silent_cart>("silent")), "");
  EXPECT_THAT(setup_error(store.add<sending_cart>("cart")),
              HasSubstr("stocked_product, which no service has added"));
  EXPECT_EQ(setup_error(store.add<stocked_product>("product")), "");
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

TEST(SchemaRules, DoNotAddAPendingVersionAgainAfterAnAcceptedChange) {
  const auto first = shop<OldItem>("1", true), second = shop<OldItem>("2");
  const std::vector versions{schemas_of(first), schemas_of(second), schemas_of(second)};
  const auto id = change_id(refusal(catalog_after({first}), second));
  const auto catalog = *us::add_versions({}, versions, id);
  EXPECT_EQ(*us::add_versions(catalog, versions), catalog);
}

TEST(SchemaRules, NameAnOverrideThatCoversBothTheCatalogAndAPendingVersion) {
  const auto catalog = catalog_after({shop<OldItem>("1")});
  const auto wide = shop<WideItem>("3");
  const std::vector versions{schemas_of(shop<OldItem>("2", true)), schemas_of(wide)};
  const auto refused = us::add_versions(catalog, versions, change_id(refusal(catalog, wide)));
  ASSERT_FALSE(refused);
  const auto ids = refused.error().text.substr(refused.error().text.rfind(' ') + 1);
  EXPECT_TRUE(us::check_schemas(catalog, versions.back(), ids));
  EXPECT_TRUE(us::add_versions(catalog, versions, ids));
}

/// Returns `program` as if it ran with `--accept-schema-change ID`.
us::node_program accepting(const std::string& id, const us::node_program& program) {
  return [id, program](caf::actor_system& system, const us::starting_node_ptr& node) {
    node->accepted_schema_change = id;
    return program(system, node);
  };
}

class SchemaCheck : public testing::Test {
 protected:
  void SetUp() override {
    cluster_.allow_failure("has exited");  // The tests check exit_of().
    ASSERT_TRUE(cluster_.wait_for_leader());
    cluster_.advance(2s);
  }

  void start(const std::string& node, const us::app& program, const std::string& accepted = "") {
    cluster_.node(node).set_next_program(
        accepting(accepted, us::make_program(program, us::simulated_config("shop"))));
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

TEST_F(SchemaCheck, LetsOnlyAKnownVersionLackAName) {
  EXPECT_EQ(run("c", shop<OldItem>("1", true)), "");
  EXPECT_EQ(run("c", shop<OldItem>("1")), "");
  EXPECT_THAT(run("b", shop<NewItem>("1")), HasSubstr("of service shop is missing"));
}

TEST_F(SchemaCheck, RemembersAVersionThatRanWithoutTheMetadataGroup) {
  for (const auto* node : {"a", "b"}) cluster_.node(node).crash();
  EXPECT_EQ(run("c", shop<NewItem>("2")), "");
  EXPECT_THAT(run("c", shop<RivalItem>("3")), HasSubstr("stored by version 2"));
  EXPECT_EQ(run("c", shop<NewItem>("3", true)), "");
  for (const auto* node : {"a", "b"}) cluster_.node(node).start();
  cluster_.advance(10s);
  EXPECT_EQ(run("a", shop<NewItem>("2")), "");
}

class SchemaCheckAtFirstStart : public SchemaCheck {
  void SetUp() override {}
};

TEST_F(SchemaCheckAtFirstStart, RemembersAVersionThatRanOnlyBeforeTheFirstView) {
  for (const auto* node : {"a", "b", "c"}) {
    ASSERT_TRUE(cluster_.node(node).context()->view()->is_provisional);
    cluster_.node(node).crash();
  }
  for (const auto* node : {"a", "b", "c"}) start(node, shop<OldItem>("2", true));
  cluster_.advance(5s);
  ASSERT_FALSE(cluster_.node("a").context()->view()->is_provisional);
  EXPECT_EQ(run("a", shop<OldItem>("1")), "");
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

/// Stores a state for the amount 1, erases it for 0, and otherwise sets only a timer.
struct basket : us::entity<Balance> {
  using requests = us::list<Pay<OldOptions>, Balance>;
  using messages = us::list<OldItem>;
  static constexpr bool tolerates_repeats = true;

  void on(Pay<OldOptions>::Reader pay) {
    if (pay.getAmount() == 1)
      edit().setValue(1);
    else if (pay.getAmount() == 0)
      erase();
    else
      timer<OldItem>(24h);
  }
  void on(Balance::Reader) const {}
  void on(OldItem::Reader) {}
};

/// The second version puts all carts into one partition, and leaves the sample keys alone.
us::app basket_app(bool groups_carts) {
  us::service store{"shop"};
  store.add<basket>("basket");
  store.last_write_wins<Balance>();
  if (groups_carts)
    store.partition_by(
        [](std::string_view key) { return key.starts_with("cart/") ? "cart" : key; });
  return {.name = "shop", .services = {store}, .version = groups_carts ? "2" : "1"};
}

class ChangedPartitioningOnAnEmptyDisk : public testing::TestWithParam<us::replication_pattern> {};

class ChangedPartitioning : public testing::TestWithParam<us::replication_pattern> {
 protected:
  void SetUp() override {
    cluster_.allow_failure("partition_by()");
    ASSERT_TRUE(cluster_.wait_for_leader());
    pay("other", 1);
  }

  void pay(const std::string& key, int amount) {
    const auto fill = [amount](auto out) { out.setAmount(amount); };
    auto call = cluster_.client_at("a").call<Pay<OldOptions>>(us::ref<basket>{key}, fill);
    ASSERT_TRUE(call.wait().done());
    cluster_.advance(100ms);
  }
  /// Returns the key of a cart that the second version moves.
  std::string moved_cart() const {
    for (std::string key = "cart/";; key += 'x')
      if (us::partition_of(key, options_.partitions) !=
          us::partition_of("cart", options_.partitions))
        return key;
  }

  /// Restarts the node with one of the two versions, and returns why it has refused to start.
  std::string refusal_of(bool groups_carts, const std::string& accepted = "") {
    const auto config = us::simulated_config("shop", options_);
    auto& node = cluster_.node("a");
    node.set_next_program(accepting(accepted, us::make_program(basket_app(groups_carts), config)));
    node.upgrade();
    node.restart();
    return node.run_until([&] { return !node.running(); }, 1s) ? node.exit_message() : "";
  }

  const us::cluster_options options_{
      .nodes = 1, .seed = us::test_seed(), .partitions = 4, .replication = GetParam()};
  us::simulated_cluster cluster_{options_, basket_app(false)};
};

TEST_P(ChangedPartitioning, IsRefusedUntilTheHiddenRecordIsErased) {
  pay(moved_cart(), 1);
  EXPECT_THAT(refusal_of(true), HasSubstr("stores basket[" + moved_cart() + "]"));
  ASSERT_EQ(refusal_of(false), "");
  pay(moved_cart(), 0);
  ASSERT_EQ(refusal_of(true), "");

  // The removal of the function is a change too.
  pay(moved_cart(), 1);
  EXPECT_THAT(refusal_of(false), HasSubstr("keep partition_by() unchanged"));
}

TEST_P(ChangedPartitioning, IsRefusedForATimerUnlessTheOperatorAcceptsTheLoss) {
  pay(moved_cart(), 2);
  const auto text = refusal_of(true);
  ASSERT_THAT(text, HasSubstr("stores basket[" + moved_cart() + "]"));
  EXPECT_EQ(refusal_of(true, change_id(text)), "");
  EXPECT_EQ(refusal_of(true), "");
}

TEST_P(ChangedPartitioningOnAnEmptyDisk, EndsTheNodeBeforeItServes) {
  const us::cluster_options options{
      .nodes = 3, .seed = us::test_seed(), .partitions = 2, .replication = GetParam()};
  us::simulated_cluster cluster{options, basket_app(false)};
  cluster.allow_failure("partition_by()");
  ASSERT_TRUE(cluster.wait_for_leader());
  const auto partition = 1 - us::partition_of("cart", 2);
  std::string key = "cart/";
  while (us::partition_of(key, 2) != partition) key += 'x';
  const auto fill = [](auto out) { out.setAmount(1); };
  auto call = cluster.client_at("a").call<Pay<OldOptions>>(us::ref<basket>{key}, fill);
  ASSERT_TRUE(call.wait().done());
  cluster.advance(1s);

  auto& node = cluster.node("c");
  node.set_next_program(us::make_program(basket_app(true), us::simulated_config("shop", options)));
  node.upgrade();
  node.restart_empty();
  (void)cluster.advance_until([&] { return !node.running(); }, 15s);
  ASSERT_FALSE(node.running());
  EXPECT_THAT(node.exit_message(), HasSubstr("stores basket[" + key + "]"));
}

struct filler : us::entity<Balance> {
  using requests = us::list<Pay<OldOptions>>;
  using tables = us::list<us::table<Balance, "rows">>;

  void on(Pay<OldOptions>::Reader) {
    for (int i = 0; i < 4000; ++i) rows<Balance>().append().setValue(1);
  }
};

TEST(ChangedPartitioningOfOneKeyAmongMany, EndsANodeWithAnEmptyDisk) {
  const auto program = [](bool groups_carts) {
    auto application = basket_app(groups_carts);
    application.services.at(0).add<filler>("filler");
    return application;
  };
  const us::cluster_options options{.nodes = 3, .partitions = 2};
  us::simulated_cluster cluster{options, program(false)};
  cluster.allow_failure("partition_by()");
  ASSERT_TRUE(cluster.wait_for_leader());

  // The scan of a replica reaches the cart only after several chunks of rows.
  const auto partition = 1 - us::partition_of("cart", 2);
  const auto is_late = [](const std::string& key) {
    const auto slot = us::state::slot_of(us::entities::stored_entity_key("basket", key));
    return slot > us::state::slot_count / 4 * 3;
  };
  std::string key = "cart/";
  while (us::partition_of(key, 2) != partition || !is_late(key)) key += 'x';
  std::string neighbour = "f";
  while (us::partition_of(neighbour, 2) != partition) neighbour += 'x';
  const auto pay = [&cluster](const auto& receiver) {
    const auto fill = [](auto out) { out.setAmount(1); };
    return cluster.client_at("a").call<Pay<OldOptions>>(receiver, fill).wait().done();
  };
  ASSERT_TRUE(pay(us::ref<basket>{key}));
  for (int i = 0; i < 3; ++i) ASSERT_TRUE(pay(us::ref<filler>{neighbour}));

  auto& node = cluster.node("c");
  node.set_next_program(us::make_program(program(true), us::simulated_config("shop", options)));
  node.upgrade();
  node.restart_empty();
  ASSERT_TRUE(cluster.advance_until([&] { return !node.running(); }, 15s));
  EXPECT_THAT(node.exit_message(), HasSubstr("stores basket[" + key + "]"));
}

const auto all_patterns =
    testing::Values(us::replication_pattern::leader_follower,
                    us::replication_pattern::leader_leader, us::replication_pattern::leaderless);
INSTANTIATE_TEST_SUITE_P(, ChangedPartitioning, all_patterns);
INSTANTIATE_TEST_SUITE_P(, ChangedPartitioningOnAnEmptyDisk, all_patterns);

}  // namespace
}  // namespace versions::schema_check
