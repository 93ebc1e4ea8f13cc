# Plots ARG1.csv, which samples.ts writes, to ARG1.svg. ARG2 is the title.
set terminal svg size 900,560 font "sans-serif,13" background "white"
set output ARG1 . ".svg"
set datafile separator comma
data = ARG1 . ".csv"

set linetype 1 linecolor "#2563eb" linewidth 1.5
set linetype 2 linecolor "#d97706" linewidth 1.5
set linetype 3 linecolor "#059669" linewidth 1.5
set style data lines
set border 3 linecolor "#6b7280"
set tics nomirror out scale 0.5
set grid ytics linetype 1 linecolor "#e5e7eb" linewidth 1
set key top left horizontal samplen 1.5 reverse Left
set offsets 0, 0, graph 0.2, 0
set lmargin 8
set autoscale xfixmax
set xrange [0:]
set yrange [0:]
set xlabel "minutes" offset 0,0.7 textcolor "#6b7280"

set multiplot layout 2,2 title ARG2 font ",15"
set title "Memory of the server that is never restarted (MB)"
plot data using "minute":"residentMb" title "resident", \
  "" using "minute":"heapMb" title "heap", \
  "" using "minute":"buffersMb" title "buffers"
set title "Its open files and sockets"
plot data using "minute":"openFiles" notitle
set title "Size of its store (MB)"
plot data using "minute":"storeMb" title "used", \
  "" using "minute":"archiveMb" title "untrimmed group"
set title "Time of a commit, including outages"
unset offsets
set logscale y
unset mytics
set yrange [1:1e6]
set ytics ("1 ms" 1, "10 ms" 10, "100 ms" 100, "1 s" 1e3, "10 s" 1e4, "100 s" 1e5)
plot data using "minute":"medianMs" title "median", \
  "" using "minute":"longestMs" title "longest" with points pointtype 7 pointsize 0.3
unset multiplot
