// Tests that every kind of work continues after a restore into a multiple of the partitions. The
// clock of each new cluster starts behind that of the old cluster.
#include "actors/entity/entity_host.hpp"
#include "actors/entity/work/outbox.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"
#include "tests/actors/entity/backup_cluster.hpp"
#include "tests/actors/entity/flows.hpp"

#include "messages/inspection.capnp.h"

namespace courier {
namespace {

using us::entities::section;

/// Enough entities of each type that most new partitions get some.
std::vector<std::string> spread_keys() {
  std::vector<std::string> keys;
  for (int i = 0; i < 12; ++i) keys.push_back("e" + std::to_string(i));
  return keys;
}

std::string frozen_backup_of(backup_cluster& cluster) {
  const auto file = cluster.backup({.freezes = true});
  EXPECT_EQ(error_text(file), "");
  return file ? *file : "";
}

/// Returns the number of hidden records in `file`, by section.
std::map<section, int> count_sections(const std::string& file) {
  std::map<section, int> counts;
  const auto count = [&](auto key, auto) {
    if (const auto hidden = us::entities::hidden_key::parse(key)) ++counts[hidden->section];
  };
  EXPECT_TRUE(us::backup::read_file(
      source_of(file), {[](auto&) { return us::status{us::done{}}; },
                        [&](auto records, auto&) {
                          EXPECT_TRUE(us::decode_records(us::text_of(records.getEncoded()), count));
                          return us::status{us::done{}};
                        }}));
  return counts;
}

/// Submits a built-in request to each partition of `service`, and returns the replies.
template <class Request, class Fill>
auto call_each_partition(backup_cluster& cluster, const std::string& service, Fill fill) {
  std::vector<std::string> replies;
  const auto count = cluster.node("a").context()->entity_host->find_service(service)->partitions;
  for (std::uint32_t i = 0; i < count; ++i)
    replies.push_back(cluster.submit<Request>(service, [&](auto request) {
      request.setPartition(i);
      fill(request, count);
    }));
  return replies;
}

void hold_messages(backup_cluster& cluster, const std::string& service) {
  call_each_partition<us::message::OutboxRequest>(
      cluster, service, [](auto request, auto) { request.initPauseDelivery().setMillis(60'000); });
}

// -- Messages

us::cluster_options two_services(replication_pattern pattern, std::uint32_t senders,
                                 std::uint32_t archives) {
  return {.seed = us::test_seed(),
          .partitions = senders,
          .replication = pattern,
          .acknowledge = us::acknowledgement::quorum,
          .configure = [archives](us::cluster_config& config) {
            auto second = us::simulated_config("second", {.partitions = archives}).services.front();
            config.services.push_back(std::move(second));
          }};
}

/// Makes each source send three items: to a sink, or to an archive of the second service.
void emit_items(backup_cluster& cluster) {
  std::vector<us::call_result<us::message::Empty>> calls;
  for (const auto& key : spread_keys())
    for (const bool to_archive : {false, true})
      calls.push_back(cluster.client_at("a").call<Emit>(
          us::ref<source>{(to_archive ? "archiver " : "") + key}, [&](auto emit) {
            emit.setTo("to " + key);
            emit.setToArchive(to_archive);
            emit.setCount(3);
          }));
  for (auto& each : calls) ASSERT_TRUE(each.wait().done());
}

/// Returns a backup in which some messages are handled but not yet erased, and others wait.
std::string backup_with_waiting_items(backup_cluster& cluster) {
  emit_items(cluster);
  cluster.advance(40ms);
  for (const auto* service : {"courier", "second"}) hold_messages(cluster, service);
  emit_items(cluster);
  auto file = frozen_backup_of(cluster);
  EXPECT_GE(count_sections(file)[section::message], 72);
  return file;
}

void expect_items(backup_cluster& cluster, std::uint64_t count) {
  cluster.run_liveness_phase();
  for (const auto& key : spread_keys()) {
    for (const auto to : {cluster.state<sink>("to " + key), cluster.state<archive>("to " + key)}) {
      EXPECT_EQ(to.getCount(), count) << key;
      EXPECT_EQ(to.getMisordered(), 0u) << key;
    }
    for (const auto from : {cluster.state<source>(key), cluster.state<source>("archiver " + key)}) {
      EXPECT_EQ(from.getAnswered(), count) << key;
      EXPECT_EQ(from.getMisordered(), 0u) << key;
    }
  }
  EXPECT_FALSE(cluster.has_logged("has lost data"));
  EXPECT_FALSE(cluster.has_logged("ignores message"));
}

TEST(DeliveryPause, DoesNotWaitForAClockThatHasGoneBack) {
  backup_cluster cluster{two_services(replication_pattern::leaderless, 1, 1)};
  const auto jump = [&](std::chrono::hours by) {
    for (const auto* name : {"a", "b", "c"}) cluster.node(name).clock().jump(by);
    cluster.advance(5s);
  };
  jump(24h);
  for (const auto* service : {"courier", "second"}) hold_messages(cluster, service);
  jump(-24h);
  emit_items(cluster);
  cluster.advance(70s);
  expect_items(cluster, 3);
}

// Source: apache/pulsar#299, where more partitions reorder the messages of a key. The second step
// multiplies only the receivers' partitions, and the third step only those of the senders.
TEST(MorePartitions, WaitingMessagesAreHandledOnceAndInOrder) {
  std::string file;
  std::uint64_t sent = 0;
  for (const auto& [senders, archives] : {std::pair{1u, 1u}, {2u, 1u}, {2u, 3u}, {8u, 3u}}) {
    backup_cluster cluster{two_services(replication_pattern::leader_follower, senders, archives)};
    ASSERT_EQ(file.empty() ? "" : cluster.restore(file), "");
    if (senders == 8) {
      emit_items(cluster);
      return expect_items(cluster, sent + 3);
    }
    file = backup_with_waiting_items(cluster);
    sent += 6;
  }
}

TEST(MorePartitions, WaitingMessagesOfSeveralWritersAreHandledOnceAndInOrder) {
  for (const auto pattern : {replication_pattern::leader_leader, replication_pattern::leaderless}) {
    backup_cluster old{two_services(pattern, 2, 1)};
    for (const auto* service : {"courier", "second"}) hold_messages(old, service);
    old.advance(100ms);
    emit_items(old);
    backup_cluster target{two_services(pattern, 4, 2)};
    ASSERT_EQ(target.restore(frozen_backup_of(old)), "");
    expect_items(target, 3);
  }
}

TEST(MorePartitions, AnInterruptedRestoreCanBeRepeated) {
  backup_cluster old{two_services(replication_pattern::leader_follower, 2, 1)};
  const auto file = backup_with_waiting_items(old);
  backup_cluster target{two_services(replication_pattern::leader_follower, 4, 2)};
  auto stream = source_of(file);
  stream.size.reset();
  EXPECT_THAT(target.restore(stream), HasSubstr("pass that file to --from; no record was changed"));
  for (const auto& [last, allowed] : {std::pair{step::WRITE, 3}, {step::FINISH, 0}}) {
    target.before_call = [last = last, left = allowed](auto&, step action) mutable {
      return action != last || left-- > 0;
    };
    EXPECT_THAT(target.restore(file), HasSubstr("run the restore again"));
  }
  target.before_call = [](auto&, step) { return true; };
  ASSERT_EQ(target.restore(file), "");
  expect_items(target, 6);
}

TEST(MorePartitions, MessagesThatAreSetAsideAndDeadLettersFollowTheirEntities) {
  const auto without_notes = [] {
    auto application = courier_and_counter_app();
    for (auto& each : us::detail::service_access::receivers(application.services.front()))
      if (each.name == "sink")
        std::erase_if(each.handlers, [](auto& on) { return on.type() == capnp::typeId<Note>(); });
    return application;
  };
  backup_cluster old{{.partitions = 2}, without_notes};
  old.advance(60s);  // The messages must not wait until the new cluster's clock has caught up.
  for (const auto& key : spread_keys()) {
    for (const bool as_note : {true, false, true}) old.emit(key, key, Behavior::ACCEPT, as_note);
    old.arm("failing " + key, 1, "", Behavior::REJECT);
    old.call_source<Emit>("writer " + key, [](auto emit) { emit.setAsPostcard(true); });
  }
  old.advance(1s);
  const auto file = frozen_backup_of(old);
  EXPECT_EQ(count_sections(file)[section::aside], 36);
  EXPECT_EQ(count_sections(file)[section::dead], 24);

  backup_cluster target{{.partitions = 6}};
  ASSERT_EQ(target.restore(file), "");
  for (const auto& key : spread_keys()) target.emit(key, key);
  target.advance(5s);
  for (const auto& key : spread_keys()) {
    EXPECT_EQ(target.state<sink>(key).getCount(), 4u);
    EXPECT_EQ(target.state<sink>(key).getMisordered(), 0u);
  }
  const auto lists = call_each_partition<us::message::OutboxRequest>(
      target, "courier", [](auto request, auto) { request.setListDeadLetters(""); });
  for (std::uint32_t i = 0; i < lists.size(); ++i) {
    const us::entities::outbox_reply listed{lists[i]};
    for (unsigned j = 0; j < listed->getIds().size(); ++j) {
      const us::entities::stored_message letter{listed->getRecords()[j]};
      EXPECT_EQ(us::partition_of(us::text_of(letter->getSender().getKey()), 6), i);
      EXPECT_EQ(us::entities::partition_of_dead_letter(listed->getIds()[j].cStr()), i);
    }
  }
  EXPECT_EQ(target.dead_letter_count(), 24u);
}

// -- Flows, requests, tables and procedures

using late_reply = us::entities::stored_record<us::message::LateReply>;

class flows_cluster : public backup_cluster {
 public:
  explicit flows_cluster(std::uint32_t partitions)
      : backup_cluster({.seed = us::test_seed(), .partitions = partitions}, [] {
          return us::app{.name = "flows",
                         .services = {flows::flows_service(), record_counter_service()}};
        }) {
    const auto outside = probe(us::ref<flows::outside>{});
    outside.on<flows::Work>([this](auto work) {
      work_ids.insert(work.id());
      work.fail("no connection");
    });
    outside.on<flows::Undo>([this](auto undo) { undo_ids.insert(undo.id()); });
  }

  template <class T, class Request, class Fill = us::detail::no_fill>
  auto call(const std::string& key, Fill fill = {}) {
    const auto result = client_at("a").call<Request>(us::ref<T>{key}, fill).wait();
    EXPECT_TRUE(result.done()) << result.error_message();
    return result;
  }
  /// Sends what the HTTP API sends: a new request, or with `id` the GET of its Location.
  template <class Request, class Fill = us::detail::no_fill>
  auto invoke(const char* entity, const std::string& key, const std::string& id, Fill fill = {}) {
    return submit<us::message::Invoke>("flows", [&](auto request) {
      request.setEntity(entity);
      request.setKey(us::data_of(key));
      request.setType(capnp::typeId<Request>());
      fill(request.getBody().template initAs<Request>());
      request.setAcceptsLateReply(true);
      if (!id.empty()) request.setResume(id);
    });
  }
  /// Returns the id of a new open request.
  std::string ask(const std::string& desk, unsigned delay_ms) {
    const auto opened =
        invoke<flows::Ask>("desk", desk, "", [&](auto in) { in.setDelayMs(delay_ms); });
    return late_reply(opened)->getId();
  }
  /// Returns the text of a late reply, or an empty string.
  template <class Request>
  std::string reply_to(const char* entity, const std::string& key, const std::string& id) {
    const auto bytes = invoke<Request>(entity, key, id);
    const late_reply late{bytes};
    if (!late->isReply()) return {};
    return us::entities::stored_record<flows::Notes>(late->getReply())->getText();
  }
  /// Starts or repeats the broadcast of an Item with the value 1 to the followers.
  void broadcast() {
    call_each_partition<us::message::OperatorRequest>(
        *this, "flows", [](auto request, std::uint32_t count) {
          auto send = request.initSend();
          send.setId("b");
          send.setEntity("follower");
          send.setType(capnp::typeId<flows::Item>());
          send.setBody(us::data_of(
              us::entities::serialize<flows::Item>([](auto item) { item.setValue(1); })));
          send.setRatePerSecond(7.0 / count);
          send.setPrefix(us::data_of("r1"));
        });
  }

  std::set<std::string> work_ids;
  std::set<std::string> undo_ids;
};

TEST(MorePartitions, OpenRequestsTimersAndFlowsSurviveTwoMultiplications) {
  flows_cluster first{1};
  std::map<std::string, std::array<std::string, 3>> ids;
  for (const auto& key : spread_keys()) {
    const auto forwarded =
        first.invoke<flows::Forward>("agent", key, "", [&](auto in) { in.setTo("far " + key); });
    ids[key] = {first.ask(key, 1), first.ask(key, 8000), late_reply(forwarded)->getId()};
    first.call<flows::saga<false>, flows::Start>(key);
    first.call<flows::starter, flows::Start>(key, [](auto in) { in.setWithinMs(8000); });
    first.call<flows::starter, flows::Start>("stopped " + key);
  }
  first.advance(100ms);
  flows_cluster second{2};
  ASSERT_EQ(second.restore(frozen_backup_of(first)), "");
  const auto file = frozen_backup_of(second);
  for (const auto part : {section::request, section::reply, section::ticket, section::timer,
                          section::effect, section::sent, section::awaited, section::procedure})
    EXPECT_GE(count_sections(file)[part], 12) << static_cast<int>(part);

  flows_cluster third{8};
  ASSERT_EQ(third.restore(file), "");
  for (const auto& key : spread_keys()) {
    EXPECT_TRUE(late_reply(third.invoke<flows::Ask>("desk", key, ids[key][1]))->isOpen());
    third.call<flows::desk, flows::Release>("far " + key, [](auto in) { in.setText("released"); });
    third.call<flows::starter, flows::Stop>("stopped " + key);
  }
  third.advance(12s);
  for (const auto& key : spread_keys()) {
    EXPECT_EQ(third.reply_to<flows::Ask>("desk", key, ids[key][0]), "due");
    EXPECT_EQ(third.reply_to<flows::Ask>("desk", key, ids[key][1]), "due");
    EXPECT_EQ(third.reply_to<flows::Forward>("agent", key, ids[key][2]), "released");
    EXPECT_STREQ(third.state<flows::saga<false>>(key).getText().cStr(), "awWA work");
    EXPECT_THAT(third.state<flows::starter>(key).getText().cStr(), HasSubstr("its time limit"));
    EXPECT_THAT(third.state<flows::starter>("stopped " + key).getText().cStr(),
                HasSubstr("was cancelled"));
  }
  third.run_liveness_phase();
  auto left = count_sections(frozen_backup_of(third));
  for (const auto part : {section::request, section::ticket, section::timer, section::effect,
                          section::sent, section::awaited, section::procedure, section::dead})
    EXPECT_EQ(left[part], 0) << static_cast<int>(part);
}

TEST(MorePartitions, AnOperatorCanFailARequestThatWasOpenedByALaterClock) {
  flows_cluster old{1};
  old.advance(60s);
  const auto id = old.ask("desk", 600'000);
  flows_cluster target{1};
  ASSERT_EQ(target.restore(frozen_backup_of(old)), "");
  call_each_partition<us::message::OperatorRequest>(target, "flows", [](auto request, auto) {
    auto fail = request.initFail();
    fail.setEntity("desk");
    fail.setKey(us::data_of("desk"));
    fail.setReason("given up");
  });
  target.advance(2s);
  EXPECT_TRUE(late_reply(target.invoke<flows::Ask>("desk", "desk", id))->isCancelled());
}

TEST(MorePartitions, TablesFanOutsAndBroadcastsContinue) {
  using operation = flows::Change::Operation::Kind;
  constexpr unsigned rows = 40;
  flows_cluster old{2};
  const auto change = [&](const std::string& key, operation kind, std::uint64_t value = 0) {
    return old.client_at("a").call<flows::Change>(us::ref<flows::shelf>{key}, [&](auto in) {
      in.initOperations(1)[0].setKind(kind);
      in.getOperations()[0].setValue(value);
    });
  };
  std::map<std::string, std::string> cursors;
  for (const auto& key : spread_keys()) {
    old.call<flows::shelf, flows::Fill>(key, [](auto in) { in.setCount(rows); });
    const auto page = old.call<flows::shelf, flows::Page>(key, [](auto in) { in.setLimit(2); });
    cursors[key] = page.reply().getCursor();
  }
  ASSERT_TRUE(change("e0", operation::FAN_OUT).wait().done());
  old.advance(200ms);
  old.call<flows::shelf, flows::Fill>("cleared", [](auto in) {
    in.setFrom(200);
    in.setCount(rows);
  });
  // The procedures of a table run one after another, so most of these are still queued at the
  // freeze.
  constexpr std::uint64_t posts = 30;
  old.before_call = [&, is_done = false](auto&, step action) mutable {
    if (action != step::FREEZE || std::exchange(is_done, true)) return true;
    old.broadcast();  // Reaches r1 and r10 to r19.
    for (std::uint64_t i = 0; i < posts; ++i) (void)change("cleared", operation::FAN_OUT, i);
    EXPECT_TRUE(change("cleared", operation::CLEAR).wait().done());
    return true;
  };
  const auto file = frozen_backup_of(old);
  EXPECT_GE(count_sections(file)[section::procedure], 5);

  flows_cluster target{6};
  ASSERT_EQ(target.restore(file), "");
  target.broadcast();
  target.advance(15s);
  for (const auto& key : spread_keys()) {
    const auto page = target.call<flows::shelf, flows::Page>(key, [&](auto in) {
      in.setCursor(cursors[key]);
      in.setLimit(100);
    });
    EXPECT_EQ(page.reply().getItems().size(), rows - 2);
  }
  for (unsigned i = 0; i < rows; ++i) {
    const auto key = "r" + std::to_string(i);
    EXPECT_EQ(target.state<flows::follower>(key).getValue(), key.starts_with("r1") ? 2u : 1u) << i;
    EXPECT_EQ(target.state<flows::follower>("r" + std::to_string(200 + i)).getValue(), posts);
  }
  EXPECT_EQ(count_sections(frozen_backup_of(target))[section::row], 12 * static_cast<int>(rows));
}

TEST(MorePartitions, ParkRulesApplyInEveryNewPartition) {
  flows_cluster old{1};
  call_each_partition<us::message::OperatorRequest>(old, "flows", [](auto request, auto) {
    request.initPark().setService("flows");
    request.getPark().setReceiver("outside");
  });
  flows_cluster target{3};
  ASSERT_EQ(target.restore(frozen_backup_of(old)), "");
  for (const auto& key : spread_keys()) target.call<flows::starter, flows::Start>(key);
  target.advance(1s);
  EXPECT_THAT(target.work_ids, testing::IsEmpty());
}

// The flows of two partitions start in the same millisecond, and so have the same numbers.
TEST(MorePartitions, EffectsKeepTheirIds) {
  flows_cluster old{2};
  for (const auto& key : spread_keys()) {
    (void)old.client_at("a").call<flows::Start>(us::ref<flows::saga<false>>{key}, [](auto) {});
    (void)old.client_at("a").call<flows::Start>(us::ref<flows::starter>{key}, [](auto) {});
  }
  old.advance(1s);
  flows_cluster target{4};
  ASSERT_EQ(target.restore(frozen_backup_of(old)), "");
  ASSERT_EQ(old.unfreeze(), "");
  for (auto* each : {&old, &target}) each->advance(10s);
  EXPECT_EQ(old.work_ids.size(), 24u);
  EXPECT_EQ(target.work_ids, old.work_ids);
  EXPECT_EQ(old.undo_ids.size(), 12u);
  EXPECT_EQ(target.undo_ids, old.undo_ids) << "these effects were sent after the backup";
}

TEST(MorePartitions, NewIdsFollowThoseOfAllOldPartitions) {
  const auto start_work = [](flows_cluster& cluster) {
    std::set<std::string> serials;
    std::set<std::string> requests;
    for (const auto& key : spread_keys()) {
      cluster.call<flows::starter, flows::Start>(key, [](auto in) { in.setAttempts(1); });
      requests.insert(cluster.ask(key, 1));
    }
    cluster.advance(1s);
    for (const auto& id : cluster.work_ids) serials.insert(id.substr(sizeof "flows-0"));
    return std::array{serials, requests};
  };
  flows_cluster old{2};
  old.advance(30s);
  const auto before = start_work(old);
  flows_cluster target{4};
  ASSERT_EQ(target.restore(frozen_backup_of(old)), "");
  const auto after = start_work(target);
  for (const std::size_t kind : {0u, 1u}) EXPECT_GT(*after[kind].begin(), *before[kind].rbegin());
}

}  // namespace
}  // namespace courier
