"""Usage: load.py LIBRARY ARGUMENT. Loads the shared object of visit.cpp, and calls its function with ARGUMENT."""
import ctypes
import sys

ctypes.CDLL(sys.argv[1]).visit(sys.argv[2].encode())
