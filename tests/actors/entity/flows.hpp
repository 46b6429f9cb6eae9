#pragma once
/// Entities with open requests, limited effects, steps and tables, for tests and benchmarks.

#include <understudy/app.hpp>
#include <understudy/steps.hpp>

#include "tests/actors/entity/flows.capnp.h"

namespace flows {

namespace us = understudy;
using std::chrono_literals::operator""h, std::chrono_literals::operator""s,
    std::chrono_literals::operator""ms;

/// Keeps each Ask open, and counts them.
struct desk : us::entity<Notes> {
  using requests = us::list<Ask, Release, Reset>;
  using messages = us::list<Due>;
  using tables = us::list<us::table<Item, "waiting">>;
  static constexpr bool public_state = true;
  static constexpr std::uint32_t open_requests_max = 2000;

  void on(Ask::Reader ask, us::responder<Notes> client) {
    edit().setCount(read().getCount() + 1);
    if (ask.getText() == "now") return client.reply([](auto out) { out.setText("at once"); });
    if (ask.getText() == "never") return client.reject("refused");
    if (ask.getText() == "log") log("asked by " + caller().name);
    if (ask.getDelayMs() > 0)
      timer<Due>(ask.getDelayMs() * 1ms, client.id()).setId(client.id());
    else if (ask.getText() != "forget")
      rows<Item>().edit(client.id());
  }
  void on(Due::Reader due) { reply<Notes>(due.getId()).setText("due"); }
  void on(Release::Reader release) {
    for (const auto& each : rows<Item>().after("", 2000)) {
      reply<Notes>(each.key).setText(release.getText());
      if (release.getText() == "twice") reply<Notes>(each.key);
    }
    rows<Item>().clear();
  }
  void on(Reset::Reader) {
    erase();
    cancel_timers();
  }
};

/// Passes the late reply of a desk on to its own caller.
struct agent : us::entity<Notes> {
  using requests = us::list<Forward>;
  using messages = us::list<us::answer<Ask, Notes>>;

  void on(Forward::Reader in, us::responder<Notes> client) {
    send<Ask>(us::ref<desk>{in.getTo()}, {.name = client.id()}).setDelayMs(in.getDelayMs());
  }
  void on(us::answer<Ask, Notes> ask) {
    edit().setCount(read().getCount() + 1);
    reply<Notes>(ask.name())
        .setText(ask.done() ? ask.reply().getText().cStr() : ask.error_message());
  }
};

/// Fails every attempt, unless a probe replaces it.
struct outside : us::effect {
  using messages = us::list<Work, Undo>;
  static constexpr bool in_order = false;

  void on(Work::Reader) { throw std::runtime_error{"attempt " + std::to_string(attempt())}; }
  void on(Undo::Reader) {}
};

/// Starts and cancels effects, and appends each answer to its text.
struct starter : us::entity<Notes> {
  using requests = us::list<Start, Stop>;
  using messages = us::list<us::answer<Work>>;

  void on(Start::Reader in) {
    send<Work>(us::ref<outside>{}, {in.getName(), in.getAttempts(), in.getWithinMs() * 1ms});
  }
  void on(Stop::Reader in) { cancel<Work>(in.getName()); }
  void on(us::answer<Work> work) {
    edit().setCount(read().getCount() + 1);
    edit().setText(work.name() +
                   (work.done()        ? " done"
                    : work.abandoned() ? " abandoned: "
                                       : " rejected: ") +
                   work.error_message());
  }
};

/// Appends the name of each step and undo to its text. The step "work" fails after 5 s.
template <bool HasInsertedStep>
struct saga : us::steps<saga<HasInsertedStep>, Notes> {
  using requests = us::list<Start, Stop, Release, Reset>;
  using messages = us::list<Tick>;
  using step = typename us::steps<saga, Notes>::step;

  static auto plan() {
    std::vector<step> all{{"first", &saga::note<'a'>, &saga::note<'A'>},
                          {"work", &saga::work, &saga::undo_work},
                          {"confirm", &saga::confirm, &saga::note<'C'>}};
    if (HasInsertedStep)
      all.insert(all.begin() + 1, {"inserted", &saga::note<'i'>, &saga::note<'I'>});
    return all;
  }
  template <char Letter>
  void note() {
    this->edit().setText(std::string{this->read().getText()} + Letter);
  }
  void on(Start::Reader) { this->start_steps(); }
  void work() {
    note<'w'>();
    this->template send<Work>(us::ref<outside>{}, {.within = 5s});
  }
  void undo_work() {
    note<'W'>();
    this->template send<Undo>(us::ref<outside>{});
  }
  void confirm() {
    note<'c'>();
    this->template timer<Tick>(1h);
  }
  void on(Tick::Reader) { this->fail("too late"); }
  void on(Stop::Reader) { this->fail("stopped"); }
  void on(Release::Reader) {
    this->require_step("confirm");
    this->next();
  }
  void on(Reset::Reader) { this->require_step("confirm"); }
  void finished(const us::ending& end) {
    this->edit().setText(std::string{this->read().getText()} + (end.done() ? "." : " " + end.step));
  }
};

/// Counts the Items that it receives, and those whose values do not ascend.
struct follower : us::entity<Item> {
  using messages = us::list<Item>;
  using requests = us::list<Reset>;
  static constexpr bool public_state = true;

  /// The value is the sum of 1 for each Item in order, and 1000 for each other Item.
  void on(Item::Reader item) {
    edit().setValue(read().getValue() + (item.getValue() == read().getValue() ? 1 : 1000));
  }
  void on(Reset::Reader) { edit().setValue(0); }
};

/// Applies any sequence of operations to a table.
struct shelf : us::entity<Notes> {
  using tables = us::list<us::table<Item, "items">, us::table<Item, "others">>;
  using requests = us::list<Change, Fill, Page>;

  /// The reply has the keys and values that the reads have returned, as "KEY=VALUE".
  void on(Change::Reader change, Rows::Builder out) {
    using kind = Change::Operation::Kind;
    const auto items = rows<Item>("items");
    std::vector<std::string> seen;
    const auto show = [&](const us::row_page<Item>& page) {
      for (const auto& each : page)
        seen.push_back(each.key + "=" + std::to_string(each.value.getValue()));
      seen.emplace_back(page.has_more() ? "..." : "end");
    };
    for (const auto each : change.getOperations()) {
      const auto cursor = [&] {
        return each.getKey().size() == 0 ? "" : items.cursor_at(each.getKey());
      };
      switch (each.getKind()) {
        case kind::PUT:
          items.edit(each.getKey()).setValue(each.getValue());
          if (each.getBytes() > 0) items.edit(each.getKey()).initPadding(each.getBytes());
          break;
        case kind::ERASE: items.erase(each.getKey()); break;
        case kind::APPEND: items.append().initPadding(each.getBytes()); break;
        case kind::CLEAR: items.clear(); break;
        case kind::ERASE_ENTITY: erase(); break;
        case kind::AFTER: show(items.after(cursor(), each.getValue())); break;
        case kind::BEFORE: show(items.before(cursor(), each.getValue())); break;
        case kind::FAN_OUT: send_each<Item, follower>(items).setValue(each.getValue()); break;
        case kind::ASK_EACH: send_each<Ask, desk>(items).setText("forget"); break;
      }
    }
    if (change.getFails()) throw us::rejected{"told to fail"};
    out.setSize(items.size());
    auto keys = out.initKeys(static_cast<unsigned>(seen.size()));
    for (unsigned i = 0; i < keys.size(); ++i) keys.set(i, seen[i]);
  }
  void on(Fill::Reader fill) {
    for (auto i = fill.getFrom(); i < fill.getFrom() + fill.getCount(); ++i)
      rows<Item>("items").edit("r" + std::to_string(i)).setValue(i);
  }
  void on(Page::Reader in, Rows::Builder out) const {
    const auto items = rows<Item>("items");
    const auto page = items.after(
        in.hasKey() ? items.cursor_at(in.getKey()) : in.getCursor().cStr(), in.getLimit());
    page.copy_to(out.initItems(page.size()));
    out.setCursor(page.cursor());
    out.setSize(items.size());
  }
};

template <bool IsUpgraded = false>
us::service flows_service() {
  us::service service{"flows"};
  service.add<desk>("desk").add<agent>("agent").add<starter>("starter").add<outside>("outside");
  service.add<shelf>("shelf").add<follower>("follower").add<saga<IsUpgraded>>("saga");
  return service;
}

}  // namespace flows
