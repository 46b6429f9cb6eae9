#include "apps/lab/register_service.hpp"

#include "apps/lab/register.capnp.h"

namespace lab {

using message::Cas;
using message::CasReply;
using message::Read;
using message::Register;
using message::Write;

understudy::service register_service() {
  understudy::service s{"register"};
  s.on<Read, Register>(
      [](Read::Reader read) { return read.getKey(); },
      [](understudy::record<Register>& record, Read::Reader, Register::Builder reply) {
        record.read_only();
        reply.setWritten(record.read().getWritten());
        reply.setValue(record.read().getValue());
      });
  s.on<Write, Register>(
      [](Write::Reader write) { return write.getKey(); },
      [](understudy::record<Register>& record, Write::Reader write, Register::Builder reply) {
        record.edit().setWritten(true);
        record.edit().setValue(write.getValue());
        reply.setWritten(true);
        reply.setValue(write.getValue());
      });
  s.on<Cas, CasReply>(
      [](Cas::Reader cas) { return cas.getKey(); },
      [](understudy::record<Register>& record, Cas::Reader cas, CasReply::Builder reply) {
        const auto current = record.read();
        const bool matched = current.getWritten() && current.getValue() == cas.getExpected();
        if (matched) record.edit().setValue(cas.getValue());
        reply.setMatched(matched);
      });
  return s;
}

}  // namespace lab
