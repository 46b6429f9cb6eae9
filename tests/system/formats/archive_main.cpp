// The program that writes and reads the golden files, and that upgrade_test.py upgrades. It has one
// service for each way to store records, and starts background work of every kind.
//
// With ARCHIVE_HOLDS_WORK in its environment, the program cannot finish that work, which therefore
// stays in the files: the effect and the undo of a tour fail, Refused becomes a dead letter, and
// Held has no handler. All later messages to an entity wait behind its Held.
//
// With ARCHIVE_EXPORTS, it also has the entity type `exporter`. That is a stored type which the
// base of `make check-upgrade` does not know.
#include <understudy/app.hpp>
#include <understudy/steps.hpp>

#include "apps/kv/commands/commands.hpp"

#include <cstdlib>
#include <stdexcept>

#include "tests/system/formats/archive.capnp.h"

namespace archive {

namespace us = understudy;

enum class storage { memory, rocksdb, leaders, leaderless };

bool has_exports() {
  return std::getenv("ARCHIVE_EXPORTS") != nullptr;
}

bool holds_work() {
  return std::getenv("ARCHIVE_HOLDS_WORK") != nullptr;
}

template <storage>
struct printer : us::effect {
  using messages = us::list<Print>;
  static constexpr bool in_order = false;

  void on(Print::Reader) {
    if (holds_work()) throw std::runtime_error{"out of paper"};
  }
};

/// Leaves a mark for each piece of work that has ended.
template <storage Storage>
struct ledger : us::entity<Ledger> {
  using requests = us::list<Add, Start>;
  using messages = us::list<Mark, Alarm, Refused, Held, us::answer<Print>>;
  static constexpr bool public_state = true;
  static constexpr bool tolerates_repeats = true;

  void on(Add::Reader add) {
    edit().setEntries(us::append(read().getEntries(), [&](auto entry) {
      entry.setName(add.getName());
      entry.setAmount(add.getAmount());
    }));
    edit().setTotal(read().getTotal() + add.getAmount());
    edit().setNewest(add.getName());
  }
  void on(Start::Reader start) {
    timer<Alarm>(std::chrono::milliseconds{start.getDelayMs()});
    send<Print>(us::ref<printer<Storage>>{}, {.within = std::chrono::hours{24}});
    const us::ref<ledger> inbox{key() + "-inbox"};
    send<Refused>(inbox);
    send<Held>(inbox);
  }
  void on(Mark::Reader message) { mark(message.getText().cStr()); }
  void on(Alarm::Reader) { mark("timer"); }
  void on(us::answer<Print> print) { mark(print.done() ? "effect" : "failed effect"); }
  void on(Held::Reader) { mark("held"); }
  void on(Refused::Reader) {
    if (holds_work()) throw us::rejected{"not now"};
    mark("refused");
  }

  void mark(const char* text) { edit().setMarks(us::append(read().getMarks(), text)); }
};

/// Keeps an Enter open until an Open, and fans out to the leaderless service.
template <storage>
struct gate : us::entity<Waiting> {
  using requests = us::list<Open, Announce>;
  using messages = us::list<Enter>;
  using tables = us::list<us::table<Mark, "receivers">>;

  void on(Enter::Reader, us::responder<Mark> sender) { edit().setRequest(sender.id()); }
  void on(Open::Reader) {
    if (!exists()) throw us::rejected{"nobody has entered"};
    if (is_open(read().getRequest())) reply<Mark>(read().getRequest());
  }
  /// The messages are so large that the fan-out must wait for the first receivers.
  void on(Announce::Reader announce) {
    for (unsigned i = 0; i < announce.getReceivers(); ++i)
      rows<Mark>().edit(key() + std::to_string(i));
    send_each<Held, ledger<storage::leaderless>>(rows<Mark>()).initPadding(200'000);
  }
};

/// A flow that waits at the gate with the same key.
template <storage Storage>
struct trip : us::steps<trip<Storage>, Mark> {
  using requests = us::list<Start, Hold>;
  using messages = us::list<Held>;
  using step = typename us::steps<trip, Mark>::step;
  static auto plan() {
    return std::array{step{"book", &trip::book, &trip::refund}, step{"enter", &trip::enter}};
  }

  void on(Start::Reader, us::responder<Mark> client) {
    this->edit().setText(client.id());
    this->start_steps();
  }
  void on(Hold::Reader) { this->template send<Held>(us::ref<trip>{this->key()}); }
  void on(Held::Reader) {}
  void book() { mark("booked"); }
  void refund() { mark("refunded"); }
  void enter() { this->template send<Enter>(us::ref<gate<Storage>>{this->key()}); }
  void finished(const us::ending& end) {
    this->template reply<Mark>(this->read().getText()).setText(end.done() ? "done" : "failed");
  }

  void mark(const char* text) {
    this->template send<Mark>(us::ref<ledger<Storage>>{this->key()}).setText(text);
  }
};

/// A flow that runs the trip with the same key as its child, and then fans out.
template <storage Storage>
struct tour : us::steps<tour<Storage>, Mark> {
  using requests = us::list<Announce, Hold>;
  using messages = us::list<Held>;
  using tables = us::list<us::table<Mark, "receivers">>;
  using step = typename us::steps<tour, Mark>::step;
  static auto plan() {
    return std::array{step{"pack", &tour::pack, &tour::unpack}, step{"travel", &tour::travel},
                      step{"announce", &tour::announce}};
  }

  void on(Announce::Reader request, us::responder<Mark> client) {
    for (unsigned i = 0; i < request.getReceivers(); ++i)
      this->template rows<Mark>().edit(this->key() + std::to_string(i));
    this->edit().setText(client.id());
    this->start_steps();
  }
  void on(Hold::Reader) { this->template send<Held>(us::ref<tour>{this->key()}); }
  void on(Held::Reader) {}
  void pack() { mark("packed"); }
  void unpack() {
    if (holds_work()) throw std::runtime_error{"the lock is stuck"};
    mark("unpacked");
  }
  void travel() { this->template send<Start>(us::ref<trip<Storage>>{this->key()}); }
  /// The sweep of the cleared table waits for the fan-out, whose end waits behind the tour's Held.
  void announce() {
    this->template send<Held>(us::ref<tour>{this->key()});
    auto receivers = this->template rows<Mark>();
    this->template send_each<Held, ledger<storage::leaderless>>(receivers).initPadding(200'000);
    receivers.clear();
  }
  void finished(const us::ending& end) {
    this->template reply<Mark>(this->read().getText()).setText(end.done() ? "done" : "failed");
  }

  void mark(const char* text) {
    this->template send<Mark>(us::ref<ledger<Storage>>{this->key()}).setText(text);
  }
};

/// A singleton, whose granters store a lease.
struct desk : us::actor {
  using requests = us::list<Open>;
  void on(Open::Reader) {}
};

/// Takes exports in order. While work is held, it takes only those without an amount.
struct mirror : us::actor {
  using requests = us::list<Add>;
  static constexpr bool in_order = true;

  void on(Add::Reader add) {
    if (holds_work() && add.getAmount() > 0) throw us::unavailable{"not now"};
    if (sequence_number() == 0) throw us::rejected{"the export has no number"};
  }
};

/// Exports each Add, and leaves a mark for each answer.
template <storage Storage>
struct exporter : us::entity<Exports> {
  using requests = us::list<Add>;
  using messages = us::list<us::answer<Add>>;

  void on(Add::Reader add) { send(us::ref<mirror>{}, add, {.within = std::chrono::hours{24}}); }
  void on(us::answer<Add> exported) {
    send<Mark>(us::ref<ledger<Storage>>{key()}).setText(exported.done() ? "exported" : "failed");
  }
};

template <storage Storage>
us::service make_service(const char* name) {
  us::service made{name};
  made.add<ledger<Storage>>("ledger");
  made.add<printer<Storage>>("printer");
  if constexpr (Storage == storage::memory || Storage == storage::rocksdb) {
    made.add<gate<Storage>>("gate");
    made.add<trip<Storage>>("trip");
    made.add<tour<Storage>>("tour");
    if (has_exports()) made.add<exporter<Storage>>("exporter");
  }
  if (holds_work())
    for (auto& receiver : us::detail::service_access::receivers(made))
      std::erase_if(receiver.handlers,
                    [](const auto& each) { return each.type() == capnp::typeId<Held>(); });
  return made;
}

us::app make_app() {
  us::app made{.name = "archive",
               .services = {make_service<storage::memory>("memory"),
                            make_service<storage::rocksdb>("rocksdb"),
                            make_service<storage::leaders>("leaders"),
                            make_service<storage::leaderless>("leaderless"), kv::make_service()},
               .actors = {us::on_one_node<desk>("desk")}};
  if (has_exports()) made.actors.push_back(us::on_each_node<mirror>("mirror"));
  return made;
}

}  // namespace archive

int main(int argc, char** argv) {
  return understudy::main(argc, argv, archive::make_app);
}
